package store

import (
	"slices"
	"sync"
	"time"

	"muster/internal/clock"
	"muster/job"
	"muster/state"
)

const (
	// clockTolerance is the largest difference between clocks that still counts as agreement.
	clockTolerance = 2 * time.Second
	// slewDivisor limits the slowdown of state time to 1/slewDivisor of the elapsed time.
	slewDivisor = 10
	// maxSampleAge is how long a sample of another controller's clock is used. It is short, so
	// that clocks that were wrong at different times never add up to a quorum.
	maxSampleAge = 10 * time.Second
	// soleVoterStepDelay is how long the clock of a running cluster's only voter must stay ahead
	// before state time steps to it. No second clock can contradict it, and a step is irreversible.
	soleVoterStepDelay = time.Minute
	// maxSoleVoterStep is the largest step that the only voter takes without confirmation.
	maxSoleVoterStep = 7 * 24 * time.Hour
)

// stateTime is the clock that timestamps Raft entries. It advances with the monotonic clock, and
// the leader adjusts it to the voters' wall clocks. It never runs backwards on the leader.
type stateTime struct {
	self  string // name of this controller
	clock clock.Clock
	wall  func() time.Time // reads the local wall clock

	mu         sync.Mutex
	last       time.Time     // clock reading that corresponds to ns
	ns         time.Duration // state time since the epoch; 0 if never set
	excess     time.Duration // lead over the wall clocks that is still to be slewed away
	samples    map[string]clockSample
	aheadSince time.Time // since when a sole voter's clock has been ahead; zero if it is not
	stepped    bool      // state time has stepped since the last entry
	lastStamp  job.Time  // time of the last entry that this controller created
}

// clockSample is another controller's wall clock at local time at. It is extrapolated with the
// local monotonic clock, so a jump of the local wall clock does not affect it.
type clockSample struct {
	wall time.Duration // since the Unix epoch
	at   time.Time
}

func newStateTime(self string, c clock.Clock) *stateTime {
	return &stateTime{self: self, clock: c, wall: c.Now, samples: map[string]clockSample{}}
}

// observePeerClock records that another controller's wall clock read wall at local time at.
func (s *stateTime) observePeerClock(name string, wall, at time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.samples[name] = clockSample{time.Duration(wall.UnixNano()), at}
}

// follow adopts the state time of the last applied entry.
func (s *stateTime) follow(t job.Time) {
	if t == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ns = time.Duration(t) * time.Millisecond
	s.last = s.clock.Now()
	s.excess = 0
}

// advanceTo moves the clock forward to t, a state time that a leader has reached.
func (s *stateTime) advanceTo(t job.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.advance()
	s.ns = max(s.ns, time.Duration(t)*time.Millisecond)
}

// now returns the current state time, or 0 if it was never set.
func (s *stateTime) now() job.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.advance()
	return job.Time(s.ns / time.Millisecond)
}

// stamp returns the time for a new entry, and whether an outage separates it from the previous
// entry. applied is the time of the last applied entry.
func (s *stateTime) stamp(applied job.Time) (now job.Time, afterOutage bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.advance()
	now = job.Time(s.ns / time.Millisecond)
	previous := max(applied, s.lastStamp)
	afterOutage = previous != 0 && (s.stepped || now.Sub(previous) > state.MaxEntryGap)
	s.stepped = false
	s.lastStamp = now
	return now, afterOutage
}

// advance brings ns up to the present. The caller must hold mu.
func (s *stateTime) advance() {
	now := s.clock.Now()
	elapsed := max(0, now.Sub(s.last))
	s.last = now
	if s.ns == 0 {
		return
	}
	slewed := min(s.excess, elapsed/slewDivisor)
	s.excess -= slewed
	s.ns += elapsed - slewed
}

// offsets returns, for each voter whose wall clock is known, how far that clock is ahead of state
// time.
func (s *stateTime) offsets(voters []string) map[string]time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.offsetsLocked(voters)
}

func (s *stateTime) offsetsLocked(voters []string) map[string]time.Duration {
	s.advance()
	offsets := map[string]time.Duration{}
	for _, name := range voters {
		sample, ok := s.samples[name]
		age := s.last.Sub(sample.at)
		switch {
		case name == s.self:
			offsets[name] = time.Duration(s.wall().UnixNano()) - s.ns
		case ok && age < maxSampleAge:
			offsets[name] = sample.wall + age - s.ns
		}
	}
	return offsets
}

// quorumBounds returns the highest offset that a quorum of the voters has reached, and the lowest
// that a quorum has not passed. If only a minority of the clocks is wrong, the true time lies
// between them. It returns false if the clocks of fewer than a quorum are known.
func quorumBounds(offsets map[string]time.Duration, voters int) (low, high time.Duration, ok bool) {
	quorum := voters/2 + 1
	if len(offsets) < quorum {
		return 0, 0, false
	}
	sorted := make([]time.Duration, 0, len(offsets))
	for _, offset := range offsets {
		sorted = append(sorted, offset)
	}
	slices.Sort(sorted)
	return sorted[len(sorted)-quorum], sorted[quorum-1], true
}

// adjust moves state time toward the voters' wall clocks: forward at once, and backward by
// running slower. elected is set for the call that precedes a term. It returns the size of the
// step if that exceeds clockTolerance, and 0 otherwise.
func (s *stateTime) adjust(voters []string, elected bool) (step time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	low, high, ok := quorumBounds(s.offsetsLocked(voters), len(voters))
	if s.ns == 0 { // a new cluster
		s.ns = low
		if !ok {
			s.ns = time.Duration(s.wall().UnixNano())
		}
		return 0
	}
	s.excess = max(0, -high)
	if low <= clockTolerance {
		s.aheadSince = time.Time{}
		s.ns += max(0, low)
		return 0
	}
	if needsConfirmation(low, voters) {
		s.aheadSince = time.Time{}
		return 0
	}
	if s.aheadSince.IsZero() {
		s.aheadSince = s.last
	}
	if len(voters) == 1 && !elected && s.last.Sub(s.aheadSince) < soleVoterStepDelay {
		return 0
	}
	s.aheadSince = time.Time{}
	s.ns += low
	s.stepped = true
	return low
}

func needsConfirmation(step time.Duration, voters []string) bool {
	return len(voters) == 1 && step > maxSoleVoterStep
}

// jump returns the step to this controller's clock that awaits confirmation, or 0.
func (s *stateTime) jump(voters []string) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.jumpLocked(voters)
}

func (s *stateTime) jumpLocked(voters []string) time.Duration {
	step := s.offsetsLocked(voters)[s.self]
	if s.ns == 0 || !needsConfirmation(step, voters) {
		return 0
	}
	return step
}

// confirm takes the step that jump returns, and returns it.
func (s *stateTime) confirm(voters []string) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	step := s.jumpLocked(voters)
	s.ns += step
	s.stepped = s.stepped || step != 0
	return step
}
