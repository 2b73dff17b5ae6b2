package store

import (
	"testing"
	"time"

	"muster/internal/clock"
	"muster/job"
)

func TestStateTimeBeginsAtTheWallClock(t *testing.T) {
	wall := time.UnixMilli(1_800_000_000_000)
	s := newStateTime(clock.NewFake(wall))
	if got := s.now(); got != 0 {
		t.Errorf("before an election it is %d, want 0", got)
	}
	s.found(0)
	if got := s.now(); got != job.TimeOf(wall) {
		t.Errorf("a new cluster begins at %d, want %d", got, job.TimeOf(wall))
	}
}

func TestStateTimeNeverJumpsNorRunsBack(t *testing.T) {
	const hour = time.Hour
	for _, c := range []struct {
		name  string
		found time.Duration // against the wall clock
		want  time.Duration // what ten seconds of the clock make of it
	}{
		{"level", 0, 10 * time.Second},
		{"behind", -hour, 11 * time.Second},
		{"ahead", hour, 9 * time.Second},
		{"a little behind", -300 * time.Millisecond, 10*time.Second + 300*time.Millisecond},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := clock.NewFake(time.UnixMilli(1_800_000_000_000))
			s := newStateTime(f)
			begin := job.TimeOf(f.Now()).Add(c.found)
			s.found(begin)
			last := s.now()
			for range 100 {
				f.Advance(100 * time.Millisecond)
				now := s.now()
				if now < last || now.Sub(last) > 111*time.Millisecond {
					t.Fatalf("100 ms of the clock moved it from %d to %d", last, now)
				}
				last = now
			}
			if got := last.Sub(begin); (got - c.want).Abs() > 10*time.Millisecond {
				t.Errorf("10 s of the clock moved it by %s, want %s", got, c.want)
			}
		})
	}
}

// A controller that leads right after its start does not go on from the last entry, though
// others have led while it was away: its own clock went on.
func TestStateTimeOfALeaderThatWasAway(t *testing.T) {
	const begin = 1_800_000_000_000
	f := clock.NewFake(time.UnixMilli(begin + 60_000))
	s := newStateTime(f)
	s.carry(begin, time.Minute) // what the process before knew
	s.follow(begin + 40_000)    // the last entry of another leader
	s.found(begin + 40_000)
	if got := s.now(); got != begin+60_000 {
		t.Errorf("elected at state time %d, want %d", got, begin+60_000)
	}
	s = newStateTime(f)
	s.carry(begin+50_000, time.Minute) // state time was ahead of the clocks, or this one is behind
	s.follow(begin + 55_000)
	s.found(begin + 55_000)
	if got, want := s.now(), job.Time(begin+50_000+54_000); got != want {
		t.Errorf("it is moved to %d, want %d: a minute pulls it back by a tenth of that at most", got, want)
	}
}

// All controllers are killed every two seconds, and led by one whose wall clock is an hour
// behind each time: state time keeps up, but for what it may be pulled.
func TestStateTimeWithAWrongClockAndShortLives(t *testing.T) {
	const begin, life = 1_800_000_000_000, 2 * time.Second
	f := clock.NewFake(time.UnixMilli(begin).Add(-time.Hour))
	kept := job.Time(begin)
	entry := job.Time(begin)
	for range 100 {
		s := newStateTime(f)
		s.carry(kept, life)
		s.follow(entry)
		s.found(entry)
		entry = s.now() // of this leader's only entry
		f.Advance(carryFirst)
		kept, _ = s.known()
		f.Advance(life)
	}
	if passed := 100 * (life + carryFirst); entry.Sub(begin) < passed*8/10 {
		t.Errorf("in %s state time moved by %s", passed, entry.Sub(begin))
	}
}

// What is kept for a later process is no time of which the log alone tells.
func TestOnlyATimeThatWasToldIsKept(t *testing.T) {
	s := newStateTime(clock.NewFake(time.UnixMilli(1_800_000_000_000)))
	s.follow(1000)
	if _, ok := s.known(); ok {
		t.Error("the time of an old entry is kept")
	}
	s.heard(2000)
	if got, ok := s.known(); !ok || got != 2000 {
		t.Errorf("after a leader was heard %d is kept (%v), want 2000", got, ok)
	}
}

func TestStateTimeOfALaterLeader(t *testing.T) {
	f := clock.NewFake(time.UnixMilli(1_800_000_000_000))
	s := newStateTime(f)
	s.follow(1000)
	f.Advance(time.Second)
	s.found(1500) // the log's last entry is older than what has passed since
	if got := s.now(); got < 2000 {
		t.Errorf("elected at state time %d, want at least 2000", got)
	}
	s.found(500)
	if got := s.now(); got < 2000 {
		t.Errorf("an earlier time moved it back to %d", got)
	}
}
