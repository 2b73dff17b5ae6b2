package failures

import (
	"os"
	"strings"
	"testing"

	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

// The jobs run side by side, because each takes a minute.
func TestStuckJob_NamesThePartThatItWaitedFor(t *testing.T) {
	t.Parallel()
	const ownPart, outgrow = "srun -n1 --exact --mem=50M ", "head -c 400M /dev/zero | tail"
	kinds := []kind{
		{name: "a server's step dies", options: "-n2 --mem=200M", cause: "time_limit", culprit: "raised KeyError", text: "wait -n",
			script: raise + ownPart + `bash -c 'sleep 3; raise "KeyError: x"' &` + "\n" + ownPart + `bash -c 'while echo retrying; do sleep 3; done'`},
		{name: "a task succeeds early", options: "-N2 --mem=100M", cause: "time_limit", culprit: "task 0 of step 0 had exited with code 0", text: "--wait",
			script: `srun -K bash -c '[ $SLURM_PROCID = 0 ] || sleep 600'`},
		{name: "a nested step never starts", options: "-c2 --mem=100M", cause: "time_limit", culprit: "a step (true) had waited", text: "--overlap",
			script: "srun bash -c 'srun true'"},
		{name: "the script waits for a server that has failed", options: "--mem=100M", cause: "time_limit", culprit: "raised KeyError",
			script: raise + `raise "KeyError: x" & sleep 1; while echo waiting for the server; do sleep 2; done`},
		{name: "all processes wait", options: "--mem=100M", cause: "time_limit", culprit: "had been idle", script: "mkfifo $SLURM_JOB_ID; cat $SLURM_JOB_ID"},
		{name: "it only needs more time", options: "--mem=100M", cause: "time_limit", culprit: "limit of 1 minute.", text: "\n  Raise --time",
			script: "while :; do head -c 4M /dev/urandom | gzip >/dev/null; sleep 1; done"},
	}
	if os.Getuid() == 0 { // without cgroups, the whole job is killed
		kinds = append(kinds,
			kind{name: "a worker of the script is killed for memory", options: "--mem=100M", cause: "out_of_memory", culprit: "a process of its script",
				text: "-- --mem=200M", script: outgrow + "; sleep 600"},
			kind{name: "a worker's step is killed for memory", options: "--mem=100M", cause: "out_of_memory", culprit: "task 0 of step 0",
				text: "--mem of that srun", script: ownPart + "bash -c '" + outgrow + "'; sleep 600"})
	}
	for i := range kinds {
		kinds[i].options += " -t1"
	}
	newSite(t, cluster.SharedDir(t), "").check(t, len(kinds), kinds)
}

func TestWaitingStep_IsListedUntilItStartsOrItsSrunEnds(t *testing.T) {
	t.Parallel()
	s := newSite(t, cluster.SharedDir(t), "")
	id := s.submit(t, "", `await() { until [ -e $1 ]; do sleep 0.1; done; }; export -f await
srun bash -c 'touch started; await finish' &
await started
srun -J leaves true &
leaves=$!
srun -J stays sleep 600 &
await leave; kill -9 $leaves; wait`)
	awaitWaiting := func(count int) {
		t.Helper()
		poll.Until(t, "the list of waiting steps", func() bool {
			steps := s.run(t, "scontrol", "show", "step", id)
			return strings.Count(steps, "StepId="+id+".TBD") == count && strings.Count(steps, "State=PENDING") == count
		})
	}
	s.awaitExplanation(t, id, "RUNNING")
	awaitWaiting(2)
	s.write(t, "leave", "")
	awaitWaiting(1)
	s.awaitExplanation(t, id, "is running, but a step (stays) has waited", "held by step 0")
	s.write(t, "finish", "")
	awaitWaiting(0)
	s.run(t, "scancel", id)
}
