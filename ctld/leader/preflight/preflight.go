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
	"sync"
	"time"

	"muster/ctld/leader/task"
	"muster/job"
	"muster/state"
)

// responseTimeout is how long a node may take to respond, in addition to the timeout of the site's
// program. A node that takes longer passes: the liveness monitor handles it.
const responseTimeout = 8 * time.Second

// Runner runs preflight checks during one term of leadership.
type Runner struct {
	Env *task.Env
	// Check runs the check on the node at the given index of j's allocation. It returns an error if
	// the node does not respond before ctx is canceled.
	Check func(ctx context.Context, snap *state.Snapshot, j *job.Job, index int) (failure string, err error)
}

// Run checks the nodes of each job that waits for it, until ctx is canceled.
func (r *Runner) Run(ctx context.Context) {
	// Both are keyed by the ID of the job or of its heterogeneous job's leader.
	workers := task.NewWorkers[job.ID](r.Env, "preflight check")
	waiting := map[job.ID]bool{}
	workers.OnChange(ctx, func(snap, previous *state.Snapshot) {
		for id := range snap.DiffJobs(previous) {
			if j := snap.Job(id); j != nil && j.AwaitsPreflight() {
				waiting[cmp.Or(j.Het.Leader, j.ID)] = true
			}
		}
		for id := range waiting {
			if workers.IsBusy(id) {
				continue
			}
			switch pending, ready := readiness(snap, id); {
			case !pending:
				delete(waiting, id)
			case ready:
				workers.Start(id, func(ctx context.Context) state.Command { return r.checkNodes(ctx, snap, snap.Job(id)) })
			}
		}
	})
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

// checkNodes checks all nodes of a job at once. It waits for all of them even after a failure, so
// that the next attempt avoids every faulty node.
func (r *Runner) checkNodes(ctx context.Context, snap *state.Snapshot, j *job.Job) *state.PreflightExit {
	timeout := responseTimeout
	if config := &snap.Cluster().Health.Node.Preflight; config.Program != "" {
		timeout += time.Duration(config.Timeout) * time.Second
	}
	checkCtx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	exit := &state.PreflightExit{Job: j.ID, Attempt: j.Attempt.Number}
	var firstFailure sync.Once
	checkNode := func(component *job.Job, index int) {
		node := component.Alloc.Nodes[index].Name
		failure, err := r.Check(checkCtx, snap, component, index)
		if err != nil && ctx.Err() == nil {
			r.Env.Log.Warn("no preflight result; starting the job anyway", "job", component.ID, "node", node, "err", err)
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
			if share := &component.Alloc.Nodes[i]; share.HoldsResources() && snap.NeedsPreflight(component, share.Node) {
				checks.Go(func() { r.Env.Guard.Do("preflight check", func() { checkNode(component, i) }, "job", j.ID) })
			}
		}
	}
	checks.Wait()
	return exit
}
