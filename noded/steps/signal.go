package steps

import (
	"context"

	"golang.org/x/sys/unix"

	"muster/noded/shepherd"
)

// RunningStep describes the processes of a step on this node.
type RunningStep struct {
	Tasks    []shepherd.Key // includes tasks that are still starting
	TaskPIDs []int          // of the tasks that have started
	// ListPIDs returns all processes of the step. It is nil if a previous noded process started the
	// step and its srun has not reconnected.
	ListPIDs func() []int
	// IsSpared is set for a step with --no-checkpoint-signal. Like ListPIDs, it is known only once srun has connected.
	IsSpared bool
}

// RunningSteps returns one step or, if only is nil, all steps of the attempt, keyed by
// shepherd.Key.Step.
func (r *Runner) RunningSteps(attempt shepherd.Key, only *uint32) map[uint64]RunningStep {
	out := map[uint64]RunningStep{}
	add := func(k shepherd.Key, pid int, listPIDs func() []int, isSpared bool) {
		s := out[k.Step]
		s.Tasks = append(s.Tasks, k)
		if pid != 0 {
			s.TaskPIDs = append(s.TaskPIDs, pid)
		}
		s.ListPIDs = listPIDs
		s.IsSpared = isSpared
		out[k.Step] = s
	}
	for k, o := range r.orphans {
		if matchesStep(k, attempt, only) && o.last.Started != nil {
			add(k, o.last.Started.PID, nil, false)
		}
	}
	for k, t := range r.tasks {
		if matchesStep(k, attempt, only) {
			add(k, t.loopPID, t.step.pids, t.step.start.IsSpared)
		}
	}
	return out
}

// Kill kills the tasks of one step or, if only is nil, of all steps of the attempt, and aborts
// their launches. A step kills its remaining processes when its last task has exited.
func (r *Runner) Kill(attempt shepherd.Key, only *uint32) {
	if only != nil { // the signal comes from the leader, and can overtake the launch
		if r.killed[attempt] == nil {
			r.killed[attempt] = map[uint32]bool{}
		}
		r.killed[attempt][*only] = true
	}
	for _, st := range r.steps.byAttempt(attempt) {
		if matchesStep(st.taskKey(0), attempt, only) {
			st.markKilled()
		}
	}
	for _, s := range r.RunningSteps(attempt, only) {
		for _, k := range s.Tasks {
			r.host.Shepherd().Signal(&shepherd.Signal{Key: k, Number: uint32(unix.SIGKILL), Group: true})
		}
	}
}

// Excuse makes the attempt's task with that PID count as successful if it dies of sig.
func (r *Runner) Excuse(attempt shepherd.Key, pid int, sig unix.Signal) {
	for k, t := range r.tasks {
		if matchesStep(k, attempt, nil) && t.loopPID == pid {
			t.excused = sig
		}
	}
}

// applyExcuse clears the status of a task that has died of the excused signal, or whose supervisor reports that.
func (t *task) applyExcuse(e *shepherd.Exit) {
	if sig := uint32(t.excused); sig != 0 && (e.Signal == sig || e.Status == 128+sig) {
		e.Signal, e.Status = 0, 0
	}
}

// signal delivers a signal from srun.
func (st *step) signal(ctx context.Context, sig unix.Signal) {
	r := st.runner
	r.host.Post(ctx, func() {
		switch {
		case sig != unix.SIGKILL:
			r.host.SignalStep(st.attemptKey(), uint32(st.grant.Step), sig)
		case !st.resumed:
			st.killTasks()
		case !st.isKillDeferred: // srun may be back before the leader, which knows whether the tasks are due KillWait
			st.isKillDeferred = true
			r.host.AfterReconcile(st.attemptKey(), func() {
				st.isKillDeferred = false
				st.killTasks()
			})
		}
	})
}

// killTasks kills the tasks for srun. While the job is being terminated it only aborts launches, so that running
// tasks get all of KillWait: their srun may have died with the script. It runs on the event loop.
func (st *step) killTasks() {
	r := st.runner
	sparesRunning := r.host.InKillWait(st.attemptKey())
	if !sparesRunning {
		st.markKilled()
	}
	if !st.prepared.Load() {
		return
	}
	for _, t := range st.tasks {
		if r.tasks[t.key] == t && !(sparesRunning && t.startDelivered) {
			t.kill()
		}
	}
}

// kill sends SIGKILL to the task's process group. It runs on the event loop.
func (t *task) kill() {
	t.step.runner.host.Shepherd().Signal(&shepherd.Signal{Key: t.key, Number: uint32(unix.SIGKILL), Group: true})
}
