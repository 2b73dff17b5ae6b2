package schedule

import (
	"context"
	"maps"
	"time"

	"muster/internal/bitset"
	"muster/job"
	"muster/sched"
	"muster/sched/feed"
	"muster/sched/reshape"
	"muster/sched/wake"
	"muster/state"
)

const (
	// recoveryRetryDelay is the time before a job's Reshape is proposed again. A rejected command
	// also changes the snapshot, so without the delay it would trigger its own repetition.
	recoveryRetryDelay = 500 * time.Millisecond
	// recoveryRetryLimit is how long a job's replacements may be rejected. Once both this time and the
	// job's deadline have passed, it is proposed without replacements, which the state machine
	// always accepts.
	recoveryRetryLimit = 5 * time.Second
	// recoveryPollInterval is how often recovering jobs are checked during the pause after a cycle.
	recoveryPollInterval = 25 * time.Millisecond
)

// recoveries is the leader's working state while jobs recover in place.
type recoveries struct {
	cache   sched.Cache
	holders map[job.NodeID]job.ID // see sched.Plan.Held
	// proposed holds the latest proposal for each job.
	proposed map[job.ID]recoveryProposal
}

// recoveryProposal records that a Reshape was proposed for one state of a job's recovery.
type recoveryProposal struct {
	recovery *job.Recovery
	first    job.Time
	retryAt  job.Time
}

// recoverJobs commits the recoveries that can complete now. It returns the time after which it must
// run again even if nothing changes.
func (s *Scheduler) recoverJobs(ctx context.Context, snap *state.Snapshot) time.Duration {
	now := s.Core.Now()
	due := now.Add(maxCycleInterval)
	isAnyRecovering := false
	for j := range snap.RecoveringJobs() {
		isAnyRecovering = true
		if next := reshape.NextWakeup(j, now); next != 0 {
			due = min(due, next)
		}
	}
	if !isAnyRecovering {
		s.recoveries = recoveries{}
		return maxCycleInterval
	}

	snap = s.repairReservations(ctx, snap)
	plan := s.recoveries.cache.Recover(s.planner.view(snap), now)
	if unconnected := s.findHeld(plan, snap); !unconnected.isEmpty() {
		plan = unconnected.filterPlan(plan)
		due = min(due, now.Add(connectPollInterval))
	}
	s.recoveries.holders = plan.Held
	var changes []job.Reshape
	proposed := map[job.ID]recoveryProposal{}
	for _, change := range plan.Reshapes {
		if change.Op.Shrinks() {
			changes = append(changes, change)
			continue
		}
		recovery := snap.Job(change.Job).Alloc.Recovery
		last := s.recoveries.proposed[change.Job]
		if last.recovery != recovery {
			last = recoveryProposal{recovery: recovery, first: now}
		}
		if change.Op == job.Replace && now >= max(recovery.Deadline, last.first.Add(recoveryRetryLimit)) {
			change.Leave, change.Join = nil, nil
		}
		if now >= last.retryAt {
			changes = append(changes, change)
			last.retryAt = now.Add(recoveryRetryDelay)
		}
		proposed[change.Job] = last
		due = min(due, last.retryAt)
	}
	s.recoveries.proposed = proposed
	plan.Reshapes = changes
	if list := feed.Commands(plan, snap); len(list) > 0 {
		s.Propose(ctx, "node replacements", list...)
	}
	return due.Sub(now)
}

// NeededNodes returns a function that tells which nodes power saving should keep on or power up: the result of
// wake.Needed, and the nodes that running jobs wait for. One goroutine may call it while the scheduler runs.
func (s *Scheduler) NeededNodes() func(*state.Snapshot, job.Time) *bitset.Set {
	var cache wake.Cache
	return func(snap *state.Snapshot, now job.Time) *bitset.Set {
		needed := cache.Needed(snap, now).Clone()
		if ids := s.offReplacements.Load(); ids != nil {
			for _, id := range *ids {
				needed.Add(int(id))
			}
		}
		return needed
	}
}

// refillPools commits the changes that bring each spare pool to its configured size.
func (s *Scheduler) refillPools(ctx context.Context) {
	snap := s.Core.Snapshot()
	// In a cluster without pools, only a configuration change can leave nodes marked as pool members.
	if !hasSparePools(snap) && s.withoutPools == snap.Cluster() {
		return
	}
	held := map[job.NodeID]job.ID{}
	maps.Copy(held, s.held)
	maps.Copy(held, s.recoveries.holders)
	changes := reshape.Refill(s.planner.view(snap), s.Core.Now(), held)
	s.withoutPools = nil
	if len(changes) > 0 {
		s.Propose(ctx, "spare pools", feed.SetSparePools(changes))
	} else if !hasSparePools(snap) {
		s.withoutPools = snap.Cluster()
	}
}

func hasSparePools(snap *state.Snapshot) bool {
	for p := range snap.Partitions() {
		if p.SpareNodes > 0 {
			return true
		}
	}
	return false
}

// pause waits between two cycles, during which recoveries still complete. It returns false if ctx is
// canceled.
func (s *Scheduler) pause(ctx context.Context, d time.Duration) bool {
	end := s.Clock.Now().Add(d)
	for {
		select {
		case <-ctx.Done():
			return false
		case <-s.Clock.After(min(d, recoveryPollInterval)):
		}
		if d <= recoveryPollInterval {
			return true
		}
		s.recoverJobs(ctx, s.Core.Snapshot())
		d = end.Sub(s.Clock.Now())
	}
}
