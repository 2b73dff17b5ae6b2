//go:build full

package training

import (
	"fmt"
	"math"
	"os/user"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"muster/test/framework/cluster"
)

const elasticGuidePath = "../../../docs/user/elastic.md"

// elasticConfig takes the name of the test's user. Usage does not decay, so that sshare can be compared.
const elasticConfig = `
[policy]
administrators = [%q]
enforce = ["associations", "limits"]
reclaim_min_run_time = "0s"
resize_interval = "0s"
[priority]
half_life = "0s"
[[node]]
names = "n[1-4]"
cpus = 1
memory = 2000
gres = ["gpu:1"]
`

// The guide's job borrows two nodes, returns them to their owner, and grows back.
func TestPyTorch_ShrinksAndGrows(t *testing.T) {
	torchrun, _ := observedTorchrun(t)
	me, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	j := &trainingJob{t: t, dir: t.TempDir()}
	j.write("train.sh", guideBlock(t, guidePath, "torchrun", "bash"))
	j.write("train.py", guideBlock(t, guidePath, "torchrun", "python"))
	j.write("torchrun", torchrun)
	j.write("throttle", "")
	j.write("cluster.toml", fmt.Sprintf(elasticConfig, me.Username))
	j.Cluster = cluster.Up(t, "--controllers", "1", "--conf", j.path("cluster.toml"))
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("output of the job:\n%s", j.read(outputFile))
		}
	})
	j.command("sacctmgr", "-i", "add", "account", "ours,theirs", "GuaranteedTRES=gres/gpu=2")
	j.command("sacctmgr", "-i", "add", "user", me.Username, "Account=ours,theirs")

	submitted := time.Now()
	command := strings.Fields(guideBlock(t, elasticGuidePath, "Elastic training", "sh"))
	j.submit(append(command[1:len(command)-1], "--account=ours", "--max-restarts=0")...)
	j.await("a step on four nodes", func() bool { return strings.Contains(j.read(outputFile), "step 1:") })
	other := j.command("sbatch", "--parsable", "-A", "theirs", "-N2", "--gpus-per-node=1", "--wrap", "sleep 600")
	j.await("a step on two nodes", func() bool { return len(j.outputValues("starting after")) == 2 })
	j.checkEqual("the other team's job", []string{j.command("squeue", "-h", "-j", other, "-o", "%T %N")}, []string{"RUNNING n[3-4]"})
	j.command("scancel", other)
	j.await("the third attempt", func() bool { return len(j.runs()) == 3 })
	j.remove("throttle")
	j.awaitEnd()
	elapsed := time.Since(submitted)

	j.checkEqual("runs", j.describeRuns(), []string{"0.0: n1 n2 n3 n4", "1.0: n1 n2", "2.0: n1 n2 n3 n4"})
	var steps, everyStep []string
	for _, line := range j.outputValues("step ") {
		step, _, _ := strings.Cut(line, ":")
		steps = append(steps, step)
	}
	for step := range 100 {
		everyStep = append(everyStep, strconv.Itoa(step+1))
	}
	j.checkEqual("training steps", steps, everyStep)
	j.checkEqual("incidents", j.incidents(), nil)

	records := j.command("sacct", "-X", "-D", "-j", j.id, "-o", "State,NNodes,SystemComment%62")
	_, shown, _ := strings.Cut(guideBlock(t, elasticGuidePath, "Elastic training", "console"), "\n")
	j.checkEqual("sacct", strings.Fields(records), strings.Fields(shown))
	var stepSizes []string
	for _, match := range regexp.MustCompile(`(?m)^\d+\.0\|(\d)$`).FindAllStringSubmatch(j.command("sacct", "-DnP", "-j", j.id, "-o", "JobID,NNodes"), -1) {
		stepSizes = append(stepSizes, match[1])
	}
	j.checkEqual("nodes of the steps in sacct", stepSizes, []string{"4", "2", "4"})
	j.checkCharge(elapsed)
}

// checkCharge checks that the records of a job with one CPU and one GPU per node cover the time that it took, and that the reports
// agree with them.
func (j *trainingJob) checkCharge(elapsed time.Duration) {
	var seconds, charge float64
	var previousEnd string
	for line := range strings.Lines(j.command("sacct", "-DXnP", "--delimiter= ", "-j", j.id, "-o", "Start,End,NNodes,ElapsedRaw,CPUTimeRaw")) {
		var start, end string
		var nodes, held, cpuSeconds float64
		if _, err := fmt.Sscan(line, &start, &end, &nodes, &held, &cpuSeconds); err != nil {
			j.t.Fatalf("sacct: %q: %v", line, err)
		}
		if previousEnd != "" && start != previousEnd || cpuSeconds != nodes*held {
			j.t.Errorf("record %q must begin at %q, and be charged for its own nodes", line, previousEnd)
		}
		previousEnd = end
		seconds += held
		charge += cpuSeconds
	}
	if math.Abs(seconds-elapsed.Seconds()) > 5 {
		j.t.Errorf("the records cover %v s, but the job took %v", seconds, elapsed)
	}
	report := func(tres string) string {
		return j.command("sreport", "-nP", "-T", tres, "-t", "seconds", "cluster", "AccountUtilizationByUser",
			"start=now-1hour", "end=now+1hour", "accounts=ours", "format=Used")
	}
	for source, output := range map[string]string{
		"sshare":        j.command("sshare", "-nP", "-A", "ours", "-o", "RawUsage"),
		"sreport, CPUs": report("cpu"),
		"sreport, GPUs": report("gres/gpu"),
	} {
		var got float64
		if _, err := fmt.Sscan(output, &got); err != nil || math.Abs(got-charge) > 1 {
			j.t.Errorf("%s: got %q, want %v as in sacct", source, output, charge)
		}
	}
	j.t.Logf("the job took %v, and was charged %v GPU seconds for %v s", elapsed, charge, seconds)
}
