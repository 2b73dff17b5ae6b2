//go:build full

package clients

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

const preemptionLayout = `
[policy]
preempt = "partition_prio"
preempt_mode = "CANCEL"
[[node]]
names = "n1"
cpus = 4
memory = 4000
[[partition]]
name = "low"
default = true
[[partition]]
name = "grace"
grace_time = "2m"
[[partition]]
name = "high"
priority_tier = 2
`

// A trainer's DataLoader workers survive the signals that warn it, so it can finish its batches and
// save a checkpoint.
//
// Verifies: sbatch option signal
func TestPyTorch_SavesCheckpoint(t *testing.T) {
	python := cluster.FindPyTorch(t)
	trainer, err := filepath.Abs("testdata/train.py")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	layout := filepath.Join(dir, "cluster.toml")
	if err := os.WriteFile(layout, []byte(preemptionLayout), 0o644); err != nil {
		t.Fatal(err)
	}
	c := cluster.Up(t, "--defaults", "slurm", "--controllers", "1", "--conf", layout)
	const shortenLimit = "scontrol update job=JOB timelimit=10"
	const preempt = "sbatch -p high --exclusive -o /dev/null --wrap true"
	for _, x := range []struct{ name, option, trigger, signal, state string }{
		{"warning with SIGTERM", "--signal=TERM@600", shortenLimit, "SIGTERM", "COMPLETED"},
		{"warning with SIGUSR1", "--signal=USR1@600", shortenLimit, "SIGUSR1", "COMPLETED"},
		{"preemption", "--partition=low", preempt, "SIGTERM", "PREEMPTED"},
		{"preemption with grace time", "--partition=grace", preempt, "SIGTERM", "PREEMPTED"},
	} {
		t.Run(x.name, func(t *testing.T) {
			id := strings.TrimSpace(c.MustRun(dir, "sbatch", "--parsable", "-t60", "-c4", "-o", "out.%j", x.option, "--wrap", "srun "+python+" "+trainer))
			hasEnded := func() bool { return c.MustRun(dir, "squeue", "-h", "-j", id) == "" }
			poll.UntilWithin(t, 3*time.Minute, "the trainer to start", func() bool {
				_, err := os.Stat(filepath.Join(dir, "ready."+id))
				return err == nil || hasEnded()
			})
			trigger := strings.Fields(strings.ReplaceAll(x.trigger, "JOB", id))
			c.MustRun(dir, trigger[0], trigger[1:]...)
			poll.UntilWithin(t, 3*time.Minute, "the job to end", hasEnded)
			out, err := os.ReadFile(filepath.Join(dir, "out."+id))
			if want := "saved ['bias', 'weight'] after " + x.signal + "\n"; !strings.Contains(string(out), want) {
				t.Errorf("the output lacks %q (error: %v):\n%s", want, err, out)
			}
			if state := strings.TrimSpace(c.MustRun(dir, "sacct", "-nXP", "-o", "state", "-j", id)); state != x.state {
				t.Errorf("the job is %s, want %s", state, x.state)
			}
		})
	}
}
