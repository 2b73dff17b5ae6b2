// Package preflight collects the results of the nodes' preflight checks for jobs that must not
// start anywhere before all their nodes have passed: jobs on several nodes, heterogeneous jobs, and
// allocations of salloc and srun. A batch job on one node is checked as part of its launch instead.
//
// The replicated state records which jobs wait (job.Job.AwaitsPreflight), so a new leader repeats the
// checks whose result was not committed.
package preflight

import (
	"cmp"
	"context"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"muster/internal/panics"
	"muster/job"
	"muster/state"
)

const (
	// responseTimeout is how long a node may take to respond, in addition to the timeout of the
	// site's program. A node that takes longer passes: the liveness monitor handles it.
	responseTimeout = 3 * time.Second
	// retryDelay is the minimum time before checks are repeated whose result was not committed.
	retryDelay = time.Second
)

// Core is the part of the controller that a Runner uses.
type Core interface {
	Snapshot() *state.Snapshot
	Changed(*state.Snapshot) <-chan struct{}
}

// Runner runs preflight checks during one term of leadership.
type Runner struct {
	Core  Core
	Log   *slog.Logger
	Guard *panics.Guard
	// Check runs the check on the node at the given index of j's allocation. It returns an error if
	// the node does not respond before ctx is canceled.
	Check func(ctx context.Context, snap *state.Snapshot, j *job.Job, index int) (failure string, err error)
	// Propose commits commands and reports whether it succeeded. purpose is used in log messages.
	Propose func(ctx context.Context, purpose string, cmds ...state.Command) bool
}

// Run checks the nodes of each job that waits for it, until ctx is canceled.
func (r *Runner) Run(ctx context.Context) {
	var workers sync.WaitGroup
	defer workers.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // also after a panic
	// Both are keyed by the ID of the job or of its heterogeneous job's leader.
	waiting := map[job.ID]bool{}
	running := map[job.ID]bool{}
	done := make(chan job.ID)
	enqueue := func(j *job.Job) {
		if j != nil && j.AwaitsPreflight() {
			waiting[cmp.Or(j.Het.Leader, j.ID)] = true
		}
	}
	snap := r.Core.Snapshot()
	for j := range snap.AllocatedJobs() {
		enqueue(j)
	}
	for {
		for id := range waiting {
			if running[id] {
				continue
			}
			switch pending, ready := readiness(snap, id); {
			case !pending:
				delete(waiting, id)
			case ready:
				running[id] = true
				current := snap
				workers.Go(func() {
					r.runChecks(ctx, current, current.Job(id))
					select {
					case done <- id:
					case <-ctx.Done():
					}
				})
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-r.Core.Changed(snap):
		case id := <-done:
			delete(running, id)
		}
		previous := snap
		snap = r.Core.Snapshot()
		for id := range snap.DiffJobs(previous) {
			enqueue(snap.Job(id))
		}
	}
}

// readiness reports whether a job waits for its checks, and whether they can run. They come after
// PrologSlurmctld and boots, which may change the result.
func readiness(snap *state.Snapshot, id job.ID) (pending, ready bool) {
	j := snap.Job(id)
	if j == nil {
		return false, false
	}
	ready = true
	for _, component := range snap.Components(j) {
		if component.AwaitsPreflight() {
			pending = true
			ready = ready && !component.AwaitsProlog() && !snap.AwaitsNodes(component)
		}
	}
	return pending, ready
}

// runChecks checks the nodes of a job and commits the result.
func (r *Runner) runChecks(ctx context.Context, snap *state.Snapshot, j *job.Job) {
	committed := false
	r.Guard.Do("preflight check", func() {
		exit := r.checkNodes(ctx, snap, j)
		committed = ctx.Err() == nil && r.Propose(ctx, "preflight check", exit)
	}, "job", j.ID)
	if committed {
		return
	}
	select {
	case <-ctx.Done():
	case <-time.After(retryDelay + rand.N(retryDelay)):
	}
}

// checkNodes checks all nodes of a job at once. It waits for all of them even after a failure, so
// that the next attempt avoids every faulty node.
func (r *Runner) checkNodes(ctx context.Context, snap *state.Snapshot, j *job.Job) *state.PreflightExit {
	timeout := responseTimeout
	if config := &snap.Cluster().Health.Node.Preflight; config.Program != "" {
		timeout += time.Duration(config.Timeout) * time.Second
	}
	checkCtx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	exit := &state.PreflightExit{Job: j.ID, Attempt: j.Attempt}
	var firstFailure sync.Once
	checkNode := func(component *job.Job, index int) {
		node := component.Alloc.Nodes[index].Name
		failure, err := r.Check(checkCtx, snap, component, index)
		if err != nil && ctx.Err() == nil {
			r.Log.Warn("no preflight result; starting the job anyway", "job", component.ID, "node", node, "err", err)
		}
		if failure != "" {
			firstFailure.Do(func() {
				exit.Node = node
				exit.Failure = failure
			})
		}
	}
	var checks sync.WaitGroup
	for _, component := range snap.Components(j) {
		if !component.AwaitsPreflight() {
			continue
		}
		for i := range component.Alloc.Nodes {
			if share := &component.Alloc.Nodes[i]; !share.Released && snap.NeedsPreflight(component, share.Node) {
				checks.Go(func() { r.Guard.Do("preflight check", func() { checkNode(component, i) }, "job", j.ID) })
			}
		}
	}
	checks.Wait()
	return exit
}
