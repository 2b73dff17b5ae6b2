package store

import (
	"context"
	"maps"
	"slices"
	"time"

	"muster/internal/clock"
	"muster/internal/retry"
)

const (
	// clockCheckInterval is how often the voters' clocks are compared with state time.
	clockCheckInterval = time.Second
	// clockSampleWait is how long a new leader waits for further clocks when those of a quorum are
	// known but disagree.
	clockSampleWait = 2 * time.Second
	// clockQuorumWait is how long a new leader waits to learn the clocks of a quorum.
	clockQuorumWait = 10 * time.Second
	// clockRetryDelay is the minimum wait between two rounds of sampling.
	clockRetryDelay = 20 * time.Millisecond
	// jumpPollInterval is how often a controller that awaits confirmation of its clock reads it again.
	jumpPollInterval = 100 * time.Millisecond
)

// ObservePeerClock records that another controller's wall clock had reached wall by local time at.
func (s *Store) ObservePeerClock(name string, wall, at time.Time) {
	s.time.observePeerClock(name, wall, at)
}

// ClockOffsets returns, by name, how far each voter's wall clock is ahead of state time. It omits
// voters that have not responded recently, and is empty until this controller knows the state time.
func (s *Store) ClockOffsets() map[string]time.Duration {
	if s.Now() == 0 {
		return nil
	}
	return s.time.offsets(s.voterNames())
}

func (s *Store) voterNames() []string {
	var names []string
	for _, m := range s.Members() {
		if m.Votes {
			names = append(names, m.Name)
		}
	}
	return names
}

// awaitClocks samples the other voters' clocks until a quorum agrees or all are known. The wait is
// bounded, so that a wrong clock cannot keep the cluster from working.
func (s *Store) awaitClocks(ctx context.Context) {
	if s.cfg.SampleClocks == nil {
		return
	}
	start := time.Now()
	for ctx.Err() == nil {
		voters := s.voterNames()
		offsets := s.time.offsets(voters)
		low, high, hasQuorum := quorumBounds(offsets, len(voters))
		isSettled := high-low <= clockTolerance || len(offsets) == len(voters)
		waited := time.Since(start)
		if hasQuorum && (isSettled || waited > clockSampleWait) {
			return
		}
		if waited > clockQuorumWait {
			s.cfg.Log.Warn("failed to read the clocks of a quorum; state time will be adjusted once they respond")
			return
		}
		s.cfg.SampleClocks(ctx)
		retry.Wait(ctx, clockRetryDelay)
	}
}

// HasClockJump reports whether this controller is the only voter, and its clock is so far ahead that state
// time follows it only after ConfirmTime. A leader continues on state time meanwhile, but no new term begins.
func (s *Store) HasClockJump() bool {
	// While the log is being replayed, state time is that of an old entry.
	isCurrent := s.awaitsTime.Load() || s.LeaderTerm() != 0
	return isCurrent && s.time.jump(s.voterNames()) != 0
}

// ConfirmTime steps state time to the local clock if HasClockJump is true.
func (s *Store) ConfirmTime() {
	if s.HasClockJump() {
		step := s.time.confirm(s.voterNames())
		s.cfg.Log.Info("stepped state time forward to the confirmed clock", "step", step.Round(time.Second), "now", s.Now().Std())
	}
}

// awaitConfirmation waits until a jump of the clock is confirmed or corrected, or ctx is done.
func (s *Store) awaitConfirmation(ctx context.Context) {
	s.awaitsTime.Store(true)
	defer s.awaitsTime.Store(false)
	if s.HasClockJump() {
		s.cfg.Log.Error("this controller was off for many days, or its clock is wrong; if the date is right, run: muster controllers confirm-time",
			"last_active", s.Snapshot().Now().Std())
	}
	for s.HasClockJump() && ctx.Err() == nil {
		retry.Wait(ctx, jumpPollInterval)
	}
}

// adjustTime moves the leader's state time toward the voters' clocks.
func (s *Store) adjustTime(elected bool) {
	if step := s.time.adjust(s.voterNames(), elected); step != 0 {
		s.cfg.Log.Info("stepped state time forward to the controllers' clocks", "step", step.Round(time.Millisecond), "now", s.Now().Std())
	}
}

// watchClocks adjusts state time while this controller is the leader, and logs when the set of
// voters whose clock differs from it changes, until ctx is done.
func (s *Store) watchClocks(ctx context.Context) {
	var logged []string
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.cfg.Clock.After(clock.UntilTick(s.cfg.Clock.Now(), clockCheckInterval)):
		}
		if s.LeaderTerm() == 0 {
			continue
		}
		s.adjustTime(false)
		offsets := s.ClockOffsets()
		maps.DeleteFunc(offsets, func(_ string, offset time.Duration) bool { return offset.Abs() <= clockTolerance })
		differing := slices.Sorted(maps.Keys(offsets))
		if slices.Equal(differing, logged) {
			continue
		}
		logged = differing
		for _, name := range differing {
			s.cfg.Log.Warn("a controller's clock differs from state time; check its time synchronization",
				"peer", name, "offset", offsets[name].Round(time.Millisecond))
		}
		if len(differing) == 0 {
			s.cfg.Log.Info("the clocks of all responding controllers agree with state time again")
		}
	}
}
