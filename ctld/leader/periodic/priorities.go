package periodic

import (
	"context"
	"slices"
	"time"

	"muster/ctld/service"
	"muster/job"
	"muster/sched/priority"
	"muster/state"
)

// rankBatch is the most priorities in one command.
const rankBatch = 4096

// Rank keeps the priorities and time limits of waiting jobs: all of them once in each period of
// calculation (PriorityCalcPeriod), after past use was brought up to date, and when the
// accounts or the configuration change; and at once those of jobs that came back to
// the queue, which have the lowest until then.
func (k *Runner) Rank(ctx context.Context) {
	var seen *state.Snapshot
	var ranker *priority.Ranker
	for {
		snap := k.gatherUse(ctx, k.Core.Snapshot())
		all := seen == nil || seen.UsageAt() != snap.UsageAt() || seen.Registry() != snap.Registry() || seen.Cluster() != snap.Cluster()
		if seen == nil || seen.Registry() != snap.Registry() || seen.Cluster() != snap.Cluster() {
			k.limit(ctx, snap)
		}
		if all {
			k.age(ctx, snap)
			ranker = service.Ranker(snap)
		}
		if ranker != nil {
			k.rankJobs(ctx, ranker, snap, seen, all)
		}
		seen = snap
		select {
		case <-ctx.Done():
			return
		case <-k.Core.Changed(snap):
		case <-k.Clock.After(max(k.usageDue(snap), time.Second)):
		}
	}
}

// age lets waiting jobs gather age that could not when they became eligible, since as many
// did as may.
func (k *Runner) age(ctx context.Context, snap *state.Snapshot) {
	for list := range slices.Chunk(priority.Aging(snap.Rules(), snap, snap.Waiting(), k.Core.Now()), rankBatch) {
		if !k.Propose(ctx, "jobs that gather age", &state.Age{Jobs: list}) {
			return
		}
	}
}

// limit brings the time limits of waiting jobs that named none up to date with those of their
// QOS and associations, as Slurm does.
func (k *Runner) limit(ctx context.Context, snap *state.Snapshot) {
	for list := range slices.Chunk(snap.Limits(), rankBatch) {
		if !k.Propose(ctx, "time limits by QOS and association", &state.SetTimeLimits{List: list}) {
			return
		}
	}
}

// otherwise tells whether a changed job has to be ranked at once: it came back to
// the queue, or what it asks for is different.
func otherwise(old, j *job.Job) bool {
	return j.Priority == priority.Min || old != nil && (old.Request != j.Request || old.QOS != j.QOS || old.Account != j.Account || old.Times.Accrue != j.Times.Accrue)
}

// rankJobs commits the priorities that are no longer right: of all waiting jobs,
// or of those that changed since a root.
func (k *Runner) rankJobs(ctx context.Context, ranker *priority.Ranker, snap, seen *state.Snapshot, all bool) {
	var list []state.Priority
	now := k.Core.Now()
	look := func(j *job.Job) {
		if j == nil || j.State != job.Pending || j.Held.Is() || j.FixedPriority || !all && !otherwise(seen.Job(j.ID), j) {
			return
		}
		if rank := ranker.Rank(j, now); rank.Differs(j) {
			list = append(list, state.Priority{Job: j.ID, Priority: rank.Priority, Offsets: rank.Offsets})
		}
	}
	if all {
		for j := range snap.Waiting() {
			look(j)
		}
	} else {
		for id := range snap.DiffJobs(seen) {
			look(snap.Job(id))
		}
	}
	for len(list) > 0 {
		n := min(len(list), rankBatch)
		if !k.Propose(ctx, "priorities", &state.Reprioritize{List: list[:n]}) {
			return
		}
		list = list[n:]
	}
}
