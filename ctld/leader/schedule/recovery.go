package schedule

import (
	"context"
	"time"

	"muster/job"
	"muster/sched/feed"
	"muster/sched/replace"
	"muster/state"
)

const (
	// recoveryRetryDelay is the time before a job's ReplaceNodes is proposed again. A rejected command
	// also changes the snapshot, so without the delay it would trigger its own repetition.
	recoveryRetryDelay = 500 * time.Millisecond
	// recoveryRetryLimit is how long past its deadline a job's replacements may be rejected. The
	// command then names none, which the state machine always accepts.
	recoveryRetryLimit = 5 * time.Second
	// recoveryPollInterval is the time between looks at recovering jobs during the pause after a cycle.
	recoveryPollInterval = 25 * time.Millisecond
)

// recoveries is the leader's working state while jobs recover in place.
type recoveries struct {
	planner replace.Planner
	// proposed holds the latest proposal for each job.
	proposed map[job.ID]recoveryProposal
}

// recoveryProposal records that ReplaceNodes was proposed for one state of a job's recovery.
type recoveryProposal struct {
	recovery *job.Recovery
	retryAt  job.Time
}

// recoverJobs commits the recoveries that can complete now. It returns the time after which it must
// run again even if nothing changes.
func (s *Scheduler) recoverJobs(ctx context.Context, snap *state.Snapshot) time.Duration {
	now := s.Core.Now()
	wake := now.Add(maxCycleInterval)
	isAnyRecovering := false
	for j := range snap.RecoveringJobs() {
		isAnyRecovering = true
		if next := replace.NextChange(j, now); next != 0 {
			wake = min(wake, next)
		}
	}
	if !isAnyRecovering {
		s.recoveries = recoveries{}
		return maxCycleInterval
	}

	plan := s.recoveries.planner.Plan(s.planner.view(snap), now)
	var list []state.Command
	proposed := map[job.ID]recoveryProposal{}
	for i := range plan.Complete {
		cmd := feed.ReplaceNodes(&plan.Complete[i])
		recovery := snap.Job(cmd.Job).Alloc.Recovery
		last := s.recoveries.proposed[cmd.Job]
		isRetry := last.recovery == recovery
		if isRetry && now >= recovery.Deadline.Add(recoveryRetryLimit) {
			cmd.Replacements = nil
		}
		if !isRetry || now >= last.retryAt {
			list = append(list, cmd)
			last = recoveryProposal{recovery: recovery, retryAt: now.Add(recoveryRetryDelay)}
		}
		proposed[cmd.Job] = last
		wake = min(wake, last.retryAt)
	}
	s.recoveries.proposed = proposed
	if len(list) > 0 {
		s.Propose(ctx, "node replacements", list...)
	}
	return wake.Sub(now)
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
