// Package prolog builds the environment of a job's prologs and epilogs, and runs PrologSlurmctld
// and EpilogSlurmctld on the leader.
//
// The replicated state says which programs are due (job.Job.AwaitsProlog and AwaitsEpilog) until
// their exit is committed. A leader change may therefore run a program twice, but never skips it.
package prolog

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"time"

	"muster/ctld/leader/task"
	"muster/internal/siteprogram"
	"muster/job"
	"muster/state"
)

// maxConcurrent bounds the jobs whose prolog runs at once, and separately those whose epilog does.
const maxConcurrent = 64

// Runner runs PrologSlurmctld and EpilogSlurmctld during one term of leadership.
type Runner struct {
	Env *task.Env
}

// Run starts each program when it is due, until ctx is canceled. It then kills the running programs
// and waits for them to exit.
func (r *Runner) Run(ctx context.Context) {
	workers := task.NewWorkers[run](r.Env, "controller prolog or epilog")
	q := queue{known: map[run]bool{}}
	workers.OnChange(ctx, func(snap, previous *state.Snapshot) {
		for id := range snap.DiffJobs(previous) {
			q.add(dueRun(snap, id))
		}
		busy := slices.Collect(workers.Busy())
		for _, t := range busy {
			if dueRun(snap, t.job) != t {
				workers.Cancel(t)
			}
		}
		for _, t := range q.ready(snap, busy) {
			workers.Start(t, func(ctx context.Context) state.Command {
				return &state.ProgramExit{Job: t.job, Attempt: t.attempt, Epilog: t.epilog, Failure: r.runPrograms(ctx, snap, t)}
			})
		}
	})
}

// runPrograms runs all programs of t in order, also after one has failed, as Slurm does. It returns
// a description of the last failure for the job's owner, or "". Only the log gets the output.
func (r *Runner) runPrograms(ctx context.Context, snap *state.Snapshot, t run) (failure string) {
	config := &snap.Cluster().Programs
	name, programs := "PrologSlurmctld", config.PrologSlurmctld
	if t.epilog {
		name, programs = "EpilogSlurmctld", config.EpilogSlurmctld
	}
	environ := controllerEnv(snap, snap.Job(t.job))
	for _, program := range programs {
		err := siteprogram.Run(ctx, time.Duration(config.Timeout)*time.Second, []string{program}, func(cmd *exec.Cmd) {
			cmd.Dir = "/"
			cmd.Env = environ
		})
		if err != nil && ctx.Err() == nil {
			r.Env.Log.Error("controller prolog or epilog failed", "kind", name, "job", t.job, "attempt", t.attempt, "program", program, "err", err)
			failure = fmt.Sprintf("%s %s failed; see the controller's log", name, program)
		}
	}
	return failure
}

// run identifies the prolog or the epilog of an attempt.
type run struct {
	job     job.ID
	attempt uint32
	epilog  bool
}

// dueRun returns the run that a job waits for, or the zero run.
func dueRun(snap *state.Snapshot, id job.ID) run {
	j := snap.Job(id)
	if j == nil || !j.AwaitsProlog() && !j.AwaitsEpilog() {
		return run{}
	}
	return run{job: id, attempt: j.Attempt.Number, epilog: j.AwaitsEpilog()}
}

// queue holds the runs that are due, oldest first, including those that have started.
type queue struct {
	prologs, epilogs []run
	known            map[run]bool
}

// add queues a run, unless it is the zero run or already queued.
func (q *queue) add(t run) {
	if t == (run{}) || q.known[t] {
		return
	}
	q.known[t] = true
	if t.epilog {
		q.epilogs = append(q.epilogs, t)
	} else {
		q.prologs = append(q.prologs, t)
	}
}

// ready returns the runs that can start beside the busy ones, and drops runs that are no longer due.
// A job has one run at a time.
func (q *queue) ready(snap *state.Snapshot, busy []run) []run {
	busyJobs := map[job.ID]bool{}
	active := map[bool]int{} // by run.epilog
	for _, t := range busy {
		busyJobs[t.job] = true
		active[t.epilog]++
	}
	var ready []run
	scan := func(lane []run, slots int) []run {
		if slots == 0 {
			return lane
		}
		return slices.DeleteFunc(lane, func(t run) bool {
			switch {
			case slots == 0, busyJobs[t.job]:
			case dueRun(snap, t.job) != t:
				delete(q.known, t)
				return true
			case t.epilog || !awaitsComponents(snap, t.job):
				slots--
				ready = append(ready, t)
			}
			return false
		})
	}
	q.prologs = scan(q.prologs, maxConcurrent-active[false])
	q.epilogs = scan(q.epilogs, maxConcurrent-active[true])
	return ready
}

// awaitsComponents reports whether a job leads a heterogeneous job whose other components still wait
// for their prologs. The leader's prolog runs last, because the batch script starts after it.
func awaitsComponents(snap *state.Snapshot, leader job.ID) bool {
	return slices.ContainsFunc(snap.Job(leader).Het.IDs, func(id job.ID) bool {
		component := snap.Job(id)
		return id != leader && component != nil && component.AwaitsProlog()
	})
}
