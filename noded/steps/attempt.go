package steps

// This file holds the Runner methods that cover all steps of one attempt.

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"

	"golang.org/x/sys/unix"

	"muster/job"
	"muster/noded/shepherd"
	"muster/noded/telemetry/jobusage"
)

// TaskProcess identifies the main process of a task, which is a session leader.
type TaskProcess struct {
	PID   int
	Step  job.StepID
	Rank  uint32 // task rank within the step
	Local uint32 // task index on this node
}

// TaskProcesses returns the attempt's tasks that are running on this node.
func (r *Runner) TaskProcesses(attempt shepherd.Key) []TaskProcess {
	var out []TaskProcess
	for k, t := range r.tasks {
		if k.AttemptKey() == attempt && t.loopPID != 0 {
			out = append(out, TaskProcess{PID: t.loopPID, Step: t.step.grant.Step, Rank: t.rank, Local: t.local})
		}
	}
	return out
}

// TasksWithDevices returns the attempt's running tasks with the devices that each was given.
func (r *Runner) TasksWithDevices(attempt shepherd.Key) []jobusage.Task {
	var out []jobusage.Task
	for k, t := range r.tasks {
		if k.AttemptKey() == attempt && t.loopPID != 0 {
			out = append(out, jobusage.Task{Key: k, PID: t.loopPID, Devices: t.assigned})
		}
	}
	slices.SortFunc(out, func(a, b jobusage.Task) int {
		return cmp.Or(cmp.Compare(a.Key.Step, b.Key.Step), cmp.Compare(a.Key.Task, b.Key.Task))
	})
	return out
}

// HasOrphans reports whether an attempt has running tasks from a previous noded process whose srun
// has not reconnected.
func (r *Runner) HasOrphans(attempt shepherd.Key) bool {
	for k, o := range r.orphans {
		if k.AttemptKey() == attempt && o.last.Started != nil {
			return true
		}
	}
	return false
}

// HasTasks reports whether tasks of an attempt run on this node, including tasks started by a
// previous noded process.
func (r *Runner) HasTasks(attempt shepherd.Key) bool {
	if r.HasOrphans(attempt) {
		return true
	}
	for k := range r.tasks {
		if k.AttemptKey() == attempt {
			return true
		}
	}
	return false
}

// HasSteps reports whether an attempt has steps on this node that are running, or whose end srun
// has not yet received. It is safe for concurrent use.
func (r *Runner) HasSteps(attempt shepherd.Key) bool { return len(r.steps.byAttempt(attempt)) > 0 }

// KilledSteps yields the attempt and cgroup name of each step on this node whose processes have
// been sent SIGKILL.
func (r *Runner) KilledSteps() iter.Seq2[shepherd.Key, string] {
	return func(yield func(shepherd.Key, string) bool) {
		r.steps.mu.Lock()
		all := slices.Collect(maps.Values(r.steps.steps))
		r.steps.mu.Unlock()
		for _, st := range all {
			killsAll := st.killed && !st.servesSSH() || st.killsLeftovers.Load()
			if killsAll && !yield(st.attemptKey(), st.cgroupName()) {
				return
			}
		}
	}
}

// Usage returns the combined resource usage of an attempt's running steps. It is safe for
// concurrent use.
func (r *Runner) Usage(attempt shepherd.Key) job.Usage {
	var sum job.Usage
	for _, st := range r.steps.byAttempt(attempt) {
		for _, task := range st.usage() {
			addUsage(&sum, &task.Usage)
		}
	}
	return sum
}

// Sample records the current memory usage of an attempt's tasks; the peaks are reported when they
// exit. It returns the same sum as Usage, and is safe for concurrent use.
func (r *Runner) Sample(attempt shepherd.Key) job.Usage {
	var sum job.Usage
	for _, st := range r.steps.byAttempt(attempt) {
		for _, u := range st.sample() {
			addUsage(&sum, &u.Usage)
		}
	}
	return sum
}

// Notify asks the srun of each of the attempt's steps to print text. Only a step's first node
// sends it.
func (r *Runner) Notify(attempt shepherd.Key, text string) {
	for _, st := range r.steps.byAttempt(attempt) {
		if st.nodeIndex == 0 {
			select {
			case st.notices <- text:
			default: // srun is not reading; drop the message
			}
		}
	}
}

// Forget drops the record of which steps a finished attempt has launched, and aborts its launches
// that still hang. Its steps keep their last output until srun has it, or the controllers give srun up.
func (r *Runner) Forget(ctx context.Context, attempt shepherd.Key) {
	r.host.RunWorker(ctx, func() { r.removeTmuxDir(attempt) })
	r.Kill(attempt, nil)
	delete(r.killed, attempt)
	delete(r.failures, attempt)
	delete(r.lostShepherd, attempt)
	for k := range r.epilogs {
		if k.AttemptKey() == attempt {
			r.host.Shepherd().Signal(&shepherd.Signal{Key: k, Number: uint32(unix.SIGKILL)})
		}
	}
	r.steps.mu.Lock()
	defer r.steps.mu.Unlock()
	delete(r.steps.launched, attempt)
}
