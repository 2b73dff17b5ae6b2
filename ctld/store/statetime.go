package store

import (
	"slices"
	"sync"
	"time"

	"muster/internal/clock"
	"muster/job"
)

// stateTime is the clock that timestamps Raft entries. On the leader it starts from the state time
// found at election and advances with the monotonic clock, slewed by at most 10% toward the median
// of the controllers' wall clocks. It never runs backwards or jumps, whatever happens to the wall
// clocks.
type stateTime struct {
	clock clock.Clock

	mu     sync.Mutex
	last   time.Time     // clock reading that corresponds to ns
	ns     time.Duration // state time since the epoch; 0 if never set
	peers  map[string]peerClock
	saved  savedTime
	synced bool // set by a leader or an election since startup, not just from the log
}

// peerClock is another controller's wall clock at local time at. It is extrapolated with the local
// monotonic clock, so a jump of the local wall clock does not affect it.
type peerClock struct {
	wall time.Duration // since the Unix epoch
	at   time.Time
}

// savedTime is the state time that a previous process had at local time at, during the same boot.
type savedTime struct {
	state time.Duration // 0 if unknown
	at    time.Time
}

const (
	// slewDivisor limits slewing to 1/slewDivisor of the elapsed time.
	slewDivisor = 10
	// maxStartupTime is the longest that a controller takes from startup to leadership.
	maxStartupTime = time.Minute
	// maxPeerClockAge is how long the clock of an unresponsive controller is still used.
	maxPeerClockAge = time.Hour
)

func newStateTime(c clock.Clock) *stateTime {
	return &stateTime{clock: c, peers: map[string]peerClock{}}
}

// observePeerClock records that another controller's wall clock read wall at local time at.
func (s *stateTime) observePeerClock(name string, wall, at time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.peers[name] = peerClock{time.Duration(wall.UnixNano()), at}
}

// restore records that a previous process had state time t the given duration ago.
func (s *stateTime) restore(t job.Time, ago time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.saved = savedTime{time.Duration(t) * time.Millisecond, s.clock.Now().Add(-ago)}
}

// startLeading initializes the clock on election from t, the last state time in the log. It only
// moves the clock forward. A new cluster (t is 0) starts at the wall clocks.
//
// If there was no leader since this controller's previous process exited, the downtime is added.
// So is this controller's startup time, if it has not heard from a leader. Where that estimate is
// ahead of the wall clock, state time may have been slewed back, but by no more than the slew rate
// allows.
func (s *stateTime) startLeading(t job.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.clock.Now()
	s.advance(now)
	at := time.Duration(t) * time.Millisecond
	if t == 0 && s.ns == 0 {
		at = s.medianWall(now)
	}
	if b := s.saved; b.state != 0 && t != 0 {
		extrapolated := b.state + max(0, now.Sub(b.at))
		switch {
		case at <= b.state: // no leader since then
			at = extrapolated
		case extrapolated-at <= maxStartupTime: // another leader died while this controller was starting
			at = max(at, min(extrapolated, max(s.medianWall(now), extrapolated-now.Sub(b.at)/slewDivisor)))
		}
	}
	s.saved = savedTime{}
	s.synced = true
	if at > s.ns {
		s.ns = at
		s.last = now
	}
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
}

// syncToLeader advances the clock to the leader's current state time. The last entry may be old,
// and this controller may have been down since.
func (s *stateTime) syncToLeader(t job.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.clock.Now()
	s.advance(now)
	if at := time.Duration(t) * time.Millisecond; at > s.ns {
		s.ns = at
		s.last = now
	}
	s.saved = savedTime{}
	s.synced = true
}

// now returns the current state time, or 0 if it was never set.
func (s *stateTime) now() job.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.advance(s.clock.Now())
	return job.Time(s.ns / time.Millisecond)
}

// persistable returns the current state time and whether it may be saved for the next process.
// Before any contact with a leader it lacks the time since the last entry.
func (s *stateTime) persistable() (t job.Time, ok bool) {
	t = s.now()
	s.mu.Lock()
	defer s.mu.Unlock()
	return t, s.synced && t != 0
}

// wallNow returns the median of the controllers' wall clocks.
func (s *stateTime) wallNow() job.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return job.Time(s.medianWall(s.clock.Now()) / time.Millisecond)
}

func (s *stateTime) advance(now time.Time) {
	if s.ns == 0 {
		return
	}
	elapsed := now.Sub(s.last)
	if elapsed <= 0 {
		return
	}
	s.last = now
	s.ns += elapsed
	behind := s.medianWall(now) - s.ns
	s.ns += min(max(behind, -elapsed/slewDivisor), elapsed/slewDivisor)
}

// medianWall returns the median of the known wall clocks, or the mean of the middle two.
func (s *stateTime) medianWall(now time.Time) time.Duration {
	clocks := []time.Duration{time.Duration(now.UnixNano())}
	for _, r := range s.peers {
		if elapsed := now.Sub(r.at); elapsed >= 0 && elapsed < maxPeerClockAge {
			clocks = append(clocks, r.wall+elapsed)
		}
	}
	slices.Sort(clocks)
	n := len(clocks)
	low := clocks[(n-1)/2]
	high := clocks[n/2]
	return low + (high-low)/2
}
