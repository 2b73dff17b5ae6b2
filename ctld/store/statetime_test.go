package store

import (
	"testing"
	"time"

	"muster/internal/clock"
	"muster/job"
)

func TestStateTime_StartsAtWallClock(t *testing.T) {
	wall := time.UnixMilli(1_800_000_000_000)
	s := newStateTime(clock.NewFake(wall))
	if got := s.now(); got != 0 {
		t.Errorf("before an election it is %d, want 0", got)
	}
	s.startLeading(0)
	if got := s.now(); got != job.NewTime(wall) {
		t.Errorf("a new cluster begins at %d, want %d", got, job.NewTime(wall))
	}
}

func TestStateTime_Monotonic(t *testing.T) {
	const hour = time.Hour
	for _, c := range []struct {
		name  string
		found time.Duration // offset from the wall clock
		want  time.Duration // state time that passes in ten seconds
	}{
		{"in sync", 0, 10 * time.Second},
		{"behind", -hour, 11 * time.Second},
		{"ahead", hour, 9 * time.Second},
		{"a little behind", -300 * time.Millisecond, 10*time.Second + 300*time.Millisecond},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := clock.NewFake(time.UnixMilli(1_800_000_000_000))
			s := newStateTime(f)
			begin := job.NewTime(f.Now()).Add(c.found)
			s.startLeading(begin)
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

// A controller elected right after startup resumes from its own saved clock, not from the last
// entry, even if others led while it was down.
func TestStateTime_LeaderAfterRestart(t *testing.T) {
	const begin = 1_800_000_000_000
	f := clock.NewFake(time.UnixMilli(begin + 60_000))
	s := newStateTime(f)
	s.restore(begin, time.Minute) // saved by the previous process
	s.follow(begin + 40_000)      // another leader's last entry
	s.startLeading(begin + 40_000)
	if got := s.now(); got != begin+60_000 {
		t.Errorf("elected at state time %d, want %d", got, begin+60_000)
	}
	s = newStateTime(f)
	s.restore(begin+50_000, time.Minute) // state time was ahead of the wall clocks, or this clock is behind
	s.follow(begin + 55_000)
	s.startLeading(begin + 55_000)
	if got, want := s.now(), job.Time(begin+50_000+54_000); got != want {
		t.Errorf("got state time %d, want %d: slewing removes at most a tenth of a minute", got, want)
	}
}

// All controllers are killed every two seconds, and each new leader's wall clock is an hour
// behind. State time must keep up, apart from slewing.
func TestStateTime_WrongClockAndFrequentRestarts(t *testing.T) {
	const begin, life = 1_800_000_000_000, 2 * time.Second
	f := clock.NewFake(time.UnixMilli(begin).Add(-time.Hour))
	kept := job.Time(begin)
	entry := job.Time(begin)
	for range 100 {
		s := newStateTime(f)
		s.restore(kept, life)
		s.follow(entry)
		s.startLeading(entry)
		entry = s.now() // time of this leader's only entry
		f.Advance(firstClockSaveInterval)
		kept, _ = s.persistable()
		f.Advance(life)
	}
	if elapsed := 100 * (life + firstClockSaveInterval); entry.Sub(begin) < elapsed*8/10 {
		t.Errorf("in %s state time moved by %s", elapsed, entry.Sub(begin))
	}
}

// A state time known only from the log is not saved for the next process.
func TestStateTime_PersistableOnlyAfterSync(t *testing.T) {
	s := newStateTime(clock.NewFake(time.UnixMilli(1_800_000_000_000)))
	s.follow(1000)
	if _, ok := s.persistable(); ok {
		t.Error("the time of an old entry is persistable")
	}
	s.syncToLeader(2000)
	if got, ok := s.persistable(); !ok || got != 2000 {
		t.Errorf("after leader contact: got %d (%v), want 2000", got, ok)
	}
}

func TestStateTime_ElectionNeverMovesBack(t *testing.T) {
	f := clock.NewFake(time.UnixMilli(1_800_000_000_000))
	s := newStateTime(f)
	s.follow(1000)
	f.Advance(time.Second)
	s.startLeading(1500) // the last log entry is older than the local clock
	if got := s.now(); got < 2000 {
		t.Errorf("elected at state time %d, want at least 2000", got)
	}
	s.startLeading(500)
	if got := s.now(); got < 2000 {
		t.Errorf("an earlier time moved it back to %d", got)
	}
}
