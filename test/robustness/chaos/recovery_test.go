package chaos

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
)

// trainingScript is a job that runs forever. Each task appends to the proof file every 50 ms, like
// heartbeatScript, and adds the GPU that it holds. Every launch of the step has its own number. The
// script writes too, as the job "ID-script", because a second copy of it would also do harm.
const trainingScript = `#!/bin/bash
beat() {
	exec 9<> <(:)
	while :; do
		echo "$1 $2 ${EPOCHREALTIME/[.,]/}000 $3" >> "$PROOF"
		read -t 0.05 -u 9
	done
}
export -f beat
export ATTEMPT=${SLURM_RESTART_COUNT:-0}
beat "$SLURM_JOB_ID-script" "$ATTEMPT" &
srun bash -c 'beat $SLURM_JOB_ID $((ATTEMPT * 100000 + SLURM_STEP_ID)) $SLURMD_NODENAME:$SLURM_STEP_GPUS'
`

// recoveryConfig shortens the backoff, because the jobs are interrupted every few seconds.
const recoveryConfig = `
[timers]
lease = "3s"
heartbeat = "250ms"
unresponsive_timeout = "1s"

[recovery]
max_restarts = 100000
max_backoff = "1s"
`

// newRecoveryCluster starts a cluster in which jobs recover in place. The partition has the default
// fence, so only the jobs' own leases protect them. The jobs hold 6 of its 10 GPUs.
func newRecoveryCluster(t *testing.T, seed uint64) *fencedCluster {
	t.Helper()
	f := startFencedCluster(t, seed, 5, func(config string) string { return config + recoveryConfig }, "--gres", "gpu:a100:2")
	f.script = trainingScript
	f.jobOptions = [][]string{
		{"--nodes=2", "--gpus-per-node=1", "--on-node-fail=restart-job", "--spare-nodes=1"},
		{"--nodes=2", "--gpus-per-node=1", "--on-node-fail=restart-step"},
		{"--nodes=1", "--gpus-per-node=1", "--on-node-fail=restart-job"},
	}
	f.round = f.runRecoveryRound
	return f
}

// runRecoveryRound breaks a GPU, kills a node, or runs a round of network and daemon faults. Half of
// the first two kinds are followed by another fault while the jobs are recovering.
func (f *fencedCluster) runRecoveryRound() {
	var heal func()
	var untilRecovery time.Duration
	node := f.nodes[f.rng.IntN(len(f.nodes))]
	switch f.rng.IntN(4) {
	case 0, 1:
		f.runRound()
		return
	case 2:
		heal = f.breakGPU(node)
	case 3:
		f.faultCounts["node killed"]++
		f.c.Kill("node/" + node)
		heal = func() { f.c.Start("") }
		untilRecovery = 3 * time.Second
	}
	defer heal()
	time.Sleep(untilRecovery + time.Duration(f.rng.IntN(500))*time.Millisecond)
	other := f.nodes[f.rng.IntN(len(f.nodes))]
	switch kind := f.rng.IntN(6); {
	case kind == 0:
		f.faultCounts["leader killed during recovery"]++
		f.c.Kill("ctld/" + f.c.Leader())
		defer f.c.Start("")
	case kind == 1 && other != node:
		f.faultCounts["node daemon restarted during recovery"]++
		f.restartNoded(other)
	case kind == 2 && other != node:
		defer f.breakGPU(other)()
	}
	time.Sleep(time.Duration(500+f.rng.IntN(1500)) * time.Millisecond)
}

// breakGPU injects Xid 79 into a GPU of a node, and returns a function that repairs it.
func (f *fencedCluster) breakGPU(node string) (repair func()) {
	f.faultCounts["GPU fault"]++
	f.c.Fault(node, "xid", "--code", "79", "--gpu", fmt.Sprint(f.rng.IntN(2)))
	return func() { f.c.Fault(node, "clear") }
}

// checkDevices returns an error if two launches used the same GPU at the same time.
func (f *fencedCluster) checkDevices() error {
	p, err := f.readProof()
	if err != nil {
		return err
	}
	var errs []error
	for device, spans := range p.byDevice {
		if strings.HasSuffix(device, ":") {
			errs = append(errs, fmt.Errorf("a task on node %s has no GPU", strings.TrimSuffix(device, ":")))
		}
		for i, a := range spans {
			for _, b := range spans[:i] {
				if a.first <= b.last && b.first <= a.last {
					errs = append(errs, fmt.Errorf("GPU %s was used by launch %d of job %s and launch %d of job %s at once",
						device, a.attempt, a.job, b.attempt, b.job))
				}
			}
		}
	}
	return errors.Join(errs...)
}

// TestRecovery checks that jobs that recover in place are never lost, never run twice and never share
// a GPU, under GPU faults, killed nodes and the faults of TestLeases. CHAOS_ROUNDS sets the number of
// rounds and CHAOS_SEED the random seed.
func TestRecovery(t *testing.T) {
	f := newRecoveryCluster(t, uint64(envInt(t, "CHAOS_SEED", 1)))
	f.round = func() { // the first round interrupts a job for certain
		f.round = f.runRecoveryRound
		node := strings.TrimSpace(f.c.MustRun(f.c.Dir, "squeue", "--noheader", "--jobs=3", "--format=%N"))
		f.c.Kill("node/" + node)
		f.c.Start("")
	}
	rounds, restarts, err := f.runRounds(envInt(t, "CHAOS_ROUNDS", 3))
	if restarts == 0 {
		t.Error("no job was restarted")
	}
	if err != nil {
		t.Errorf("round %d: %v", rounds, err)
	}
	t.Logf("%d rounds, faults %v, %d restarts of scripts and steps", rounds, f.faultCounts, restarts)
}
