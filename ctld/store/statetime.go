package store

import (
	"slices"
	"sync"
	"time"

	"muster/internal/clock"
	"muster/job"
)

// stateTime is the time that entries carry. On the leader it is the monotonic
// clock laid on the state time that was found at the election, pulled towards
// the median of the controllers' wall clocks by at most one part in ten: it never
// runs backwards and never jumps, whatever is done to the wall clocks.
type stateTime struct {
	clock clock.Clock

	mu     sync.Mutex
	last   time.Time     // reading of the clock that ns belongs to
	ns     time.Duration // state time, since the epoch; 0: never set
	others map[string]reading
	before carried
	told   bool // since the start, by a leader or an election: ns is more than what the log says
}

// reading is what another controller's wall clock showed when ours showed at. What
// it shows later is reckoned on our monotonic clock, so that a jump of our own
// wall clock does not move it.
type reading struct {
	wall time.Duration // since the epoch
	at   time.Time
}

// carried is a state time that an earlier process of this controller had at a
// moment of the same boot of its machine.
type carried struct {
	state time.Duration // 0: none
	at    time.Time
}

const (
	// pull is the largest share of the time that went by by which state time is
	// moved towards the wall clocks.
	pull = 10
	// startTime is how long a controller may take from its start until it leads, at most.
	startTime = time.Minute
	// clockAge is how long the clock of a controller that no longer answers counts.
	clockAge = time.Hour
)

func newStateTime(c clock.Clock) *stateTime {
	return &stateTime{clock: c, others: map[string]reading{}}
}

// hear takes what another controller's wall clock showed when ours showed at.
func (s *stateTime) hear(name string, wall, at time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.others[name] = reading{time.Duration(wall.UnixNano()), at}
}

// carry takes over the state time t that an earlier process had some time ago.
func (s *stateTime) carry(t job.Time, ago time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.before = carried{time.Duration(t) * time.Millisecond, s.clock.Now().Add(-ago)}
}

// found lays the clock on a state time that was found in the log. A later
// state time than ours moves it on; an earlier one changes nothing. With none
// (a cluster's first start) it begins at the wall clocks. If nobody has led since
// an earlier process of this controller ended, the time that went by since counts, and
// so does that in which it started if no leader has told it the time. Where its wall clock and
// that time differ, state time may have been pulled, but not by more than its rate.
func (s *stateTime) found(t job.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.clock.Now()
	s.advance(now)
	at := time.Duration(t) * time.Millisecond
	if t == 0 && s.ns == 0 {
		at = s.wall(now)
	}
	if b := s.before; b.state != 0 && t != 0 {
		went := b.state + max(0, now.Sub(b.at))
		switch {
		case at <= b.state: // nobody has led since
			at = went
		case went-at <= startTime: // others have, and died while this one started
			at = max(at, min(went, max(s.wall(now), went-now.Sub(b.at)/pull)))
		}
	}
	s.before = carried{}
	s.told = true
	if at > s.ns {
		s.ns = at
		s.last = now
	}
}

// follow takes over the state time of the leader's last entry.
func (s *stateTime) follow(t job.Time) {
	if t == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ns = time.Duration(t) * time.Millisecond
	s.last = s.clock.Now()
}

// heard moves the clock on to the state time that the leader has: its last entry may have
// been long ago, and this controller away since.
func (s *stateTime) heard(t job.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.clock.Now()
	s.advance(now)
	if at := time.Duration(t) * time.Millisecond; at > s.ns {
		s.ns = at
		s.last = now
	}
	s.before = carried{}
	s.told = true
}

// now is the present state time, 0 before the first call of found.
func (s *stateTime) now() job.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.advance(s.clock.Now())
	return job.Time(s.ns / time.Millisecond)
}

// known is the present state time if it may be kept for a later process: until a leader was
// heard, the time since the last entry is missing in it.
func (s *stateTime) known() (t job.Time, ok bool) {
	t = s.now()
	s.mu.Lock()
	defer s.mu.Unlock()
	return t, s.told && t != 0
}

// wallNow is the median of the controllers' wall clocks.
func (s *stateTime) wallNow() job.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return job.Time(s.wall(s.clock.Now()) / time.Millisecond)
}

func (s *stateTime) advance(now time.Time) {
	if s.ns == 0 {
		return
	}
	passed := now.Sub(s.last)
	if passed <= 0 {
		return
	}
	s.last = now
	s.ns += passed
	behind := s.wall(now) - s.ns
	s.ns += min(max(behind, -passed/pull), passed/pull)
}

// wall is the median of the wall clocks that are known; between two in the middle
// it is half way.
func (s *stateTime) wall(now time.Time) time.Duration {
	clocks := []time.Duration{time.Duration(now.UnixNano())}
	for _, r := range s.others {
		if passed := now.Sub(r.at); passed >= 0 && passed < clockAge {
			clocks = append(clocks, r.wall+passed)
		}
	}
	slices.Sort(clocks)
	n := len(clocks)
	low := clocks[(n-1)/2]
	high := clocks[n/2]
	return low + (high-low)/2
}
