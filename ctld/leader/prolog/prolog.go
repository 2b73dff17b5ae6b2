// Package prolog builds the environment of a job's prologs and epilogs, and runs PrologSlurmctld
// and EpilogSlurmctld on the leader.
//
// The replicated state says which programs are due (job.Job.AwaitsProlog and AwaitsEpilog) until
// their exit is committed. A leader change may therefore run a program twice, but never skips it.
package prolog

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os/exec"
	"slices"
	"sync"
	"time"

	"muster/internal/panics"
	"muster/internal/siteprogram"
	"muster/job"
	"muster/state"
)

const (
	// maxConcurrent bounds the jobs whose prolog runs at once, and separately those whose epilog does.
	maxConcurrent = 64
	// retryDelay is the minimum time before programs run again whose exit could not be committed.
	retryDelay = time.Second
)

// Core is the part of the controller that a Runner uses.
type Core interface {
	Snapshot() *state.Snapshot
	Changed(*state.Snapshot) <-chan struct{}
}

// Runner runs PrologSlurmctld and EpilogSlurmctld during one term of leadership.
type Runner struct {
	Core  Core
	Log   *slog.Logger
	Guard *panics.Guard
	// Propose commits commands and reports whether it succeeded. purpose is used in log messages.
	Propose func(ctx context.Context, purpose string, cmds ...state.Command) bool
}

// Run starts each program when it is due, until ctx is canceled. It then kills the running programs
// and waits for them to exit.
func (r *Runner) Run(ctx context.Context) {
	var workers sync.WaitGroup
	defer workers.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // also after a panic
	done := make(chan task, 2*maxConcurrent)
	q := newQueue()
	snap := r.Core.Snapshot()
	for j := range snap.Jobs() {
		q.update(snap, j.ID)
	}
	for {
		for _, t := range q.takeReady(snap) {
			taskCtx, cancelTask := context.WithCancel(ctx)
			q.running[t.job] = runningTask{t, cancelTask}
			current := snap
			workers.Go(func() {
				r.runTask(taskCtx, current, t)
				done <- t
			})
		}
		var finished task
		select {
		case <-ctx.Done():
			return
		case <-r.Core.Changed(snap):
		case finished = <-done:
			q.finish(finished)
		}
		previous := snap
		snap = r.Core.Snapshot()
		for id := range snap.DiffJobs(previous) {
			q.update(snap, id)
		}
		q.update(snap, finished.job) // still due if its exit was not committed
	}
}

// runTask runs the programs of t and commits the result, unless ctx is canceled first.
func (r *Runner) runTask(ctx context.Context, snap *state.Snapshot, t task) {
	committed := false
	r.Guard.Do("controller prolog or epilog", func() {
		failure := r.runPrograms(ctx, snap, t)
		exit := &state.ProgramExit{Job: t.job, Attempt: t.attempt, Epilog: t.epilog, Failure: failure}
		committed = ctx.Err() == nil && r.Propose(ctx, "controller prolog or epilog", exit)
	}, "job", t.job)
	if committed {
		return
	}
	select {
	case <-ctx.Done():
	case <-time.After(retryDelay + rand.N(retryDelay)):
	}
}

// runPrograms runs all programs of t in order, also after one has failed, as Slurm does. It returns
// a description of the last failure for the job's owner, or "". Only the log gets the output.
func (r *Runner) runPrograms(ctx context.Context, snap *state.Snapshot, t task) (failure string) {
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
		}, nil)
		if err != nil && ctx.Err() == nil {
			r.Log.Error("controller prolog or epilog failed", "kind", name, "job", t.job, "attempt", t.attempt, "program", program, "err", err)
			failure = fmt.Sprintf("%s %s failed; see the controller's log", name, program)
		}
	}
	return failure
}

// task identifies the prolog or the epilog of an attempt.
type task struct {
	job     job.ID
	attempt uint32
	epilog  bool
}

// dueTask returns the task that a job waits for, or the zero task.
func dueTask(snap *state.Snapshot, id job.ID) task {
	j := snap.Job(id)
	if j == nil || !j.AwaitsProlog() && !j.AwaitsEpilog() {
		return task{}
	}
	return task{job: id, attempt: j.Attempt, epilog: j.AwaitsEpilog()}
}

type runningTask struct {
	task   task
	cancel context.CancelFunc
}

// lane holds the waiting prologs or the waiting epilogs, oldest first.
type lane struct {
	waiting []task
	active  int
}

// queue decides when tasks run. A job runs one task at a time.
type queue struct {
	prologs, epilogs lane
	known            map[task]bool // waiting or running
	running          map[job.ID]runningTask
}

func newQueue() *queue {
	return &queue{known: map[task]bool{}, running: map[job.ID]runningTask{}}
}

func (q *queue) laneOf(t task) *lane {
	if t.epilog {
		return &q.epilogs
	}
	return &q.prologs
}

// update queues the task that a job waits for, and kills a task that it no longer waits for.
func (q *queue) update(snap *state.Snapshot, id job.ID) {
	due := dueTask(snap, id)
	if run, ok := q.running[id]; ok && run.task != due {
		run.cancel()
	}
	if due != (task{}) && !q.known[due] {
		q.known[due] = true
		l := q.laneOf(due)
		l.waiting = append(l.waiting, due)
	}
}

// takeReady removes and returns the tasks that can start now. The caller adds them to q.running.
func (q *queue) takeReady(snap *state.Snapshot) []task {
	var ready []task
	for _, l := range []*lane{&q.prologs, &q.epilogs} {
		if l.active == maxConcurrent {
			continue
		}
		l.waiting = slices.DeleteFunc(l.waiting, func(t task) bool {
			_, isBusy := q.running[t.job]
			switch {
			case l.active == maxConcurrent, isBusy:
				return false
			case dueTask(snap, t.job) != t:
				delete(q.known, t)
				return true
			case !t.epilog && awaitsComponents(snap, t.job):
				return false
			}
			l.active++
			ready = append(ready, t)
			return true
		})
	}
	return ready
}

// finish forgets a task whose programs have exited.
func (q *queue) finish(t task) {
	q.running[t.job].cancel()
	delete(q.running, t.job)
	delete(q.known, t)
	q.laneOf(t).active--
}

// awaitsComponents reports whether a job leads a heterogeneous job whose other components still wait
// for their prologs. The leader's prolog runs last, because the batch script starts after it.
func awaitsComponents(snap *state.Snapshot, leader job.ID) bool {
	return slices.ContainsFunc(snap.Job(leader).Het.IDs, func(id job.ID) bool {
		component := snap.Job(id)
		return id != leader && component != nil && component.AwaitsProlog()
	})
}
