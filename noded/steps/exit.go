package steps

import (
	"context"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"muster/api"
	"muster/job"
	"muster/noded/shepherd"
)

// exitTally sums up the tasks of a step that have exited on this node.
type exitTally struct {
	mu               sync.Mutex
	count            int
	userUS, systemUS uint64
}

// reportExit sends a task's exit to srun.
func (st *step) reportExit(ctx context.Context, exit *api.TaskExit) {
	if isLast := st.completeExit(exit); isLast {
		st.tearDownHooks(ctx, exit)
	}
	if ctx.Err() == nil { // otherwise the next noded process finishes the teardown and sends the exit
		st.awaitAnnouncements()
		st.sendLazily(&api.StepEvent{Exit: exit})
	}
}

// completeExit adds to a task's exit what only the step's cgroup knows. srun learns about the step
// through its tasks, so whatever belongs to no particular task is reported with the last one.
func (st *step) completeExit(exit *api.TaskExit) (isLast bool) {
	tally := &st.exits
	tally.mu.Lock()
	defer tally.mu.Unlock()
	tally.count++
	tally.userUS += exit.Usage.UserUS
	tally.systemUS += exit.Usage.SystemUS
	isLast = tally.count == len(st.tasks)
	if isLast && st.cgroup != nil { // add the CPU time of processes that no task waited for
		all := st.cgroup.FinalStats()
		extra := all.UserUS + all.SystemUS - min(all.UserUS+all.SystemUS, tally.userUS+tally.systemUS)
		extraUser := min(extra, all.UserUS-min(all.UserUS, tally.userUS))
		exit.Usage.UserUS += extraUser
		exit.Usage.SystemUS += extra - extraUser
	}
	// A shell reports a child killed by a signal as 128 plus the signal number. If the victim was
	// some other child, the first task to fail takes the blame, or else the last to exit.
	killed := exit.Signal == uint8(unix.SIGKILL) || exit.Status == 128+uint32(unix.SIGKILL)
	failed := exit.Status != 0 || exit.Signal != 0
	isSuspect := killed || !st.oomKilled.Load() && (failed || isLast)
	if isSuspect && st.oomKills() > 0 {
		exit.Status = 0
		exit.Signal = job.OOMSignal
		st.oomKilled.Store(true)
	}
	return isLast
}

// oomKills returns how many of the step's processes have been killed for exceeding its memory
// limit or the job's. Without cgroups, noded kills the whole job.
func (st *step) oomKills() uint64 {
	if st.cgroup != nil {
		return st.cgroup.OOMKills()
	}
	return st.job.Tracker.OOMKills()
}

// WatchMemoryKills returns a function that, outside the event loop, lists the running steps of an attempt that have lost a
// process for lack of memory. Their tasks may have survived that.
func (r *Runner) WatchMemoryKills(attempt shepherd.Key) func() []job.StepID {
	steps := r.steps.byAttempt(attempt)
	return func() (killed []job.StepID) {
		for _, st := range steps {
			if len(killed) < api.MaxStepFailures && st.prepared.Load() && st.cgroup != nil && st.isWorkload() && st.oomKills() > 0 {
				killed = append(killed, st.grant.Step)
			}
		}
		return killed
	}
}

// oomPollInterval is how often a step with --oom-kill-step is checked for out-of-memory kills.
const oomPollInterval = 500 * time.Millisecond

// killOnOOM kills the tasks when any process of the step is killed for memory, even if its task
// survives that. srun then kills those on other nodes. It returns when ctx is canceled.
func (st *step) killOnOOM(ctx context.Context) {
	ticker := time.NewTicker(oomPollInterval)
	defer ticker.Stop()
	for st.oomKills() == 0 {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
	st.signal(ctx, unix.SIGKILL)
}

// writeOOMMessage writes Slurm's out-of-memory message to the step's output if any process was
// killed.
func (st *step) writeOOMMessage() {
	if !st.oomKilled.Load() {
		return
	}
	n := st.oomKills()
	plural := "s"
	if n == 1 {
		plural = ""
	}
	st.writeStderr(fmt.Sprintf("slurmstepd: error: Detected %d oom_kill event%s in StepId=%d.%d. Some of the step tasks have been OOM Killed.\n",
		n, plural, st.grant.Job, st.grant.Step))
}
