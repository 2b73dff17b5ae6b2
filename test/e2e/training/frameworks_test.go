//go:build full

package training

import (
	"fmt"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"muster/test/framework/cluster"
)

// frameworkConfig takes the name of the test's user.
const frameworkConfig = `
[policy]
administrators = [%q]
preempt = "partition_prio"
resize_interval = "0s"
[[node]]
names = "n[1-3]"
cpus = 1
memory = 3000
gres = ["gpu:1"]
[[partition]]
name = "low"
nodes = "n[1-3]"
default = true
[[partition]]
name = "high"
nodes = "n[1-3]"
priority_tier = 2
`

// stepsOf returns the training steps that an attempt has completed; see testdata/count_steps.py.
func (j *trainingJob) stepsOf(attempt int) []int {
	var steps []int
	for word := range strings.FieldsSeq(j.read(fmt.Sprint("steps.", attempt))) {
		step, err := strconv.Atoi(word)
		if err != nil {
			j.t.Fatal(err)
		}
		steps = append(steps, step)
	}
	return steps
}

func newFrameworkJob(t *testing.T, heading string) *trainingJob {
	me, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	observer, err := filepath.Abs("testdata/count_steps.py")
	if err != nil {
		t.Fatal(err)
	}
	j := &trainingJob{t: t, dir: t.TempDir()}
	j.write("python", fmt.Sprintf("#!/bin/sh\nOMP_NUM_THREADS=1 exec '%s' '%s' \"$@\"\n", cluster.FindPyTorch(t), observer))
	j.write("train.sh", guideBlock(t, guidePath, heading, "bash"))
	j.write("train.py", guideBlock(t, guidePath, heading, "python"))
	j.write("throttle", "")
	j.write("cluster.toml", fmt.Sprintf(frameworkConfig, me.Username))
	j.Cluster = cluster.Up(t, "--controllers", "1", "--conf", j.path("cluster.toml"))
	t.Cleanup(func() { t.Logf("output of the job:\n%s", j.read(outputFile)) })
	return j
}

func (j *trainingJob) editTrainer(from, to string) {
	trainer := j.read("train.py")
	if !strings.Contains(trainer, from) {
		j.t.Fatalf("the guide's trainer has no %q", from)
	}
	j.write("train.py", strings.Replace(trainer, from, to, 1))
}

// At full speed, the ranks get the signal at different points of a step.
func TestFrameworks_LightningSavesWhereverTheSignalFindsIt(t *testing.T) {
	j := newFrameworkJob(t, "Lightning")
	j.remove("throttle")
	j.editTrainer("max_steps=200", "max_steps=10**9")
	j.submit()
	for attempt := range 5 {
		j.await(fmt.Sprint("attempt ", attempt), func() bool { return len(j.stepsOf(attempt)) > 10 })
		if attempt > 0 && j.stepsOf(attempt)[0] != slices.Max(j.stepsOf(attempt-1))+1 {
			t.Errorf("attempt %d resumed with step %d after %d", attempt, j.stepsOf(attempt)[0], slices.Max(j.stepsOf(attempt-1)))
		}
		j.command("sbatch", "-p", "high", "--gpus-per-node=1", "-N3", "--wait", "--wrap=true")
	}
}

// The guide's scripts meet a GPU fault, a shrink, a growth, a preemption and their time limit.
func TestFrameworks_ReachTheirLastStep(t *testing.T) {
	const periodicSave, lastStep = 50, 200
	for _, tc := range []struct{ name, heading, without string }{
		{"Lightning", "Lightning", ""},
		{"Lightning with its own handler", "Lightning", "signal.signal("},
		{"Transformers", "Transformers", ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			j := newFrameworkJob(t, tc.heading)
			if tc.without != "" {
				j.editTrainer(tc.without, "# "+tc.without)
			}
			j.submit("--elastic", "--nodes=1-2", "--max-restarts=1")
			j.command("sbatch", "--dependency=afterok:"+j.id, "--wrap", "cat steps.* >copy; mv copy seen")
			attempt := 0
			awaitStep := func(step int) {
				j.await(fmt.Sprintf("step %d of attempt %d", step, attempt), func() bool {
					hasEnded := j.command("squeue", "-h", "-j", j.id) == ""
					isReached := slices.ContainsFunc(j.stepsOf(attempt), func(s int) bool { return s >= step })
					if hasEnded && !isReached {
						t.Fatalf("the job has ended as %v", j.attempts())
					}
					return isReached
				})
			}
			// interrupt returns the last step before an interruption, and the first after it.
			interrupt := func(name string, cause func()) (last, next int) {
				awaitStep(periodicSave + 3)
				awaitStep(j.stepsOf(attempt)[0] + 1)
				last = slices.Max(j.stepsOf(attempt))
				cause()
				attempt++
				awaitStep(1)
				next = j.stepsOf(attempt)[0]
				t.Logf("%s after step %d: stopped at %d, resumed with %d", name, last, slices.Max(j.stepsOf(attempt-1)), next)
				return last, next
			}
			planned := func(name string, cause func()) {
				if last, next := interrupt(name, cause); next <= last {
					t.Errorf("the job has lost steps in the %s", name)
				}
			}
			urgent := func(options ...string) string {
				return j.command("sbatch", append(options, "--parsable", "-p", "high", "--gpus-per-node=1")...)
			}

			if _, next := interrupt("fault", func() { j.Fault("n2", "xid", "--code", "79") }); next != periodicSave+1 {
				t.Error("the job did not resume from its periodic checkpoint")
			}
			var other string
			planned("shrink", func() { other = urgent("--wrap=sleep 600") })
			planned("growth", func() { j.command("scancel", other) })
			planned("preemption", func() {
				j.command("scontrol", "hold", j.id) // or it could start on the first free node, and then grow
				urgent("-N2", "--wait", "--wrap=true")
				j.await("free nodes", func() bool { return j.command("squeue", "-h", "-p", "high") == "" })
				j.command("scontrol", "release", j.id)
			})
			planned("time limit", func() {
				j.command("scontrol", "update", "job", j.id, "TimeLimit=2")
				j.await("the warning", func() bool { return strings.Contains(j.read(outputFile), "time_limit") })
			})
			j.remove("throttle")
			j.await("the dependent job", func() bool { return exists(j.path("seen")) })

			if !slices.Contains(strings.Fields(j.read("seen")), strconv.Itoa(lastStep)) {
				t.Errorf("afterok has fired before step %d", lastStep)
			}
			j.checkEqual("attempts", j.attempts(), []string{"NODE_FAIL n2", "RESIZING", "RESIZING", "PREEMPTED", "REQUEUED", "COMPLETED"})
			j.checkEqual("incidents", j.incidents(), []string{"health_check n2"})
			j.checkEqual("errors", j.outputValues("slurmstepd: error"), nil)
		})
	}
}
