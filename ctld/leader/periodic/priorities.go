package periodic

import (
	"context"
	"slices"
	"time"

	"muster/ctld/leader/task"
	"muster/ctld/service"
	"muster/job"
	"muster/sched/priority"
	"muster/state"
)

// maxBatch bounds the jobs in one command or proposal.
const maxBatch = 4096

// RunPriorities keeps the priorities and time limits of pending jobs up to date until ctx is
// canceled.
func (r *Runner) RunPriorities(ctx context.Context) {
	updater := r.NewPriorityUpdater()
	for {
		var snap *state.Snapshot
		r.Env.Measure(ctx, func() { snap = updater.Update(ctx) })
		select {
		case <-ctx.Done():
			return
		case <-r.Env.Core.Changed(snap):
		case <-r.Env.Clock.After(max(r.untilNextPass(snap), time.Second)):
		}
	}
}

// PriorityUpdater is one pass of RunPriorities at a time, for callers that own the clock.
type PriorityUpdater struct {
	runner *Runner
	prev   *state.Snapshot // snapshot of the previous update
	ranker *priority.Ranker

	budgetsCheckedAt job.Time
}

// NewPriorityUpdater returns an updater whose first update examines all pending jobs.
func (r *Runner) NewPriorityUpdater() *PriorityUpdater { return &PriorityUpdater{runner: r} }

// Update commits the priorities and time limits that are out of date, and returns the snapshot
// that it examined. It recomputes all priorities after each usage update (every
// PriorityCalcPeriod) and whenever the accounts or the configuration change. A requeued job has the
// minimum priority, so it is recomputed immediately.
func (u *PriorityUpdater) Update(ctx context.Context) *state.Snapshot {
	r := u.runner
	prev := u.prev
	snap := u.updateUsage(ctx, r.Env.Core.Snapshot())
	policyChanged := prev == nil || prev.Registry() != snap.Registry() || prev.Cluster() != snap.Cluster()
	all := policyChanged || prev.UsageAt() != snap.UsageAt()
	if policyChanged {
		r.updateTimeLimits(ctx, snap)
	}
	if all {
		r.startAccrual(ctx, snap)
		u.ranker = service.NewRanker(snap)
	}
	if u.ranker != nil {
		r.updatePriorities(ctx, u.ranker, snap, prev, all)
	}
	u.prev = snap
	return snap
}

// startAccrual lets pending jobs start accruing age priority if an accrual limit prevented that
// when they became eligible.
func (r *Runner) startAccrual(ctx context.Context, snap *state.Snapshot) {
	for list := range slices.Chunk(priority.StartAccruing(snap.Rules(), snap, snap.PendingJobs(), r.Env.Core.Now()), maxBatch) {
		if r.Env.Propose(ctx, "age accrual", &state.StartAccrual{Jobs: list}) == task.Uncommitted {
			return
		}
	}
}

// updateTimeLimits applies changed QOS and association limits to pending jobs that did not request
// a time limit, as Slurm does.
func (r *Runner) updateTimeLimits(ctx context.Context, snap *state.Snapshot) {
	for list := range slices.Chunk(snap.OutdatedTimeLimits(), maxBatch) {
		if r.Env.Propose(ctx, "default time limits", &state.SetTimeLimits{List: list}) == task.Uncommitted {
			return
		}
	}
}

// needsNewPriority reports whether a changed job must be reprioritized immediately, because it was
// requeued or an input to its priority changed. old may be nil.
func needsNewPriority(old, j *job.Job) bool {
	if j.Priority == priority.Min {
		return true
	}
	if old == nil {
		return false
	}
	return old.Request != j.Request || old.QOS != j.QOS || old.Account != j.Account || old.Attempt.Number != j.Attempt.Number ||
		old.Times.Accrue != j.Times.Accrue
}

// updatePriorities commits the priorities that have changed. It examines every pending job if all
// is set, and otherwise only the jobs that changed since prev.
func (r *Runner) updatePriorities(ctx context.Context, ranker *priority.Ranker, snap, prev *state.Snapshot, all bool) {
	var list []state.JobPriority
	now := r.Env.Core.Now()
	check := func(j *job.Job) {
		if j == nil || j.State != job.Pending {
			return
		}
		if j.Hold.IsHeld() || j.FixedPriority {
			return
		}
		if !all && !needsNewPriority(prev.Job(j.ID), j) {
			return
		}
		if rank := ranker.Rank(j, now); rank.Differs(j) {
			list = append(list, state.JobPriority{Job: j.ID, Priority: rank.Priority, Offsets: rank.Offsets})
		}
	}
	if all {
		for j := range snap.PendingJobs() {
			check(j)
		}
	} else {
		for id := range snap.DiffJobs(prev) {
			check(snap.Job(id))
		}
	}
	for len(list) > 0 {
		n := min(len(list), maxBatch)
		if r.Env.Propose(ctx, "priorities", &state.Reprioritize{List: list[:n]}) == task.Uncommitted {
			return
		}
		list = list[n:]
	}
}
