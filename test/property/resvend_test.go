package property

import (
	"fmt"
	"strings"
	"testing"

	"muster/job"
	"muster/state"
)

// change updates reservation r.
func (s *site) change(fields string) {
	s.t.Helper()
	if _, err := s.Reserve(s.t, "update", "r", strings.Fields(fields)...); err != nil {
		s.t.Fatal(err)
	}
}

// endsIn checks that a running job is ended in so many minutes, to half a minute.
func (s *site) endsIn(id job.ID, minutes job.Time) {
	s.t.Helper()
	if in := (s.Snapshot().Job(id).Times.LimitEnd - s.Time + 30_000) / 60_000; in != minutes {
		s.t.Errorf("job %d ends in %d minutes, want %d", id, in, minutes)
	}
}

func TestJobsEndWithTheirReservationWhereverThatEndMoves(t *testing.T) {
	onBothSearches(t, "", func(t *testing.T, s *site) {
		s.reserve("r", "Nodes=n1")
		short := s.sbatch("reservation=r time=20")
		long := s.sbatch("reservation=r time=60")
		endless := s.sbatch("reservation=r")
		if long.Times.Limit != 60 {
			t.Errorf("its limit is %d minutes, and it asked for 60", long.Times.Limit)
		}
		outside := s.sbatch("nodelist=n1 exclusive time=5").ID
		for _, c := range []struct {
			update               string
			short, long, endless job.Time
		}{
			{"Comment=x", 20, 30, 30}, {"Duration=45", 20, 45, 45}, {"Duration=10", 10, 10, 10}, {"Duration=90", 20, 60, 90},
		} {
			s.change(c.update)
			s.endsIn(short.ID, c.short)
			s.endsIn(long.ID, c.long)
			s.endsIn(endless.ID, c.endless)
			s.plannedIn(outside, c.endless)
		}
		s.change("Duration=10 Flags=FLEX")
		s.endsIn(long.ID, 60)
	})
}

func TestNothingTakesAJobPastItsReservation(t *testing.T) {
	s := newPair(t, "")
	s.reserve("r", "Nodes=n1")
	id := s.sbatch("reservation=r time=25").ID
	targets := []state.Target{{Job: id}}
	s.commit(&state.Suspend{Targets: targets})
	s.Time += 10 * 60_000
	s.commit(&state.Suspend{Targets: targets, Resume: true})
	s.endsIn(id, 20)
	s.commit(&state.Update{Target: targets[0], Limit: new(job.Minutes(600))})
	s.endsIn(id, 20)
}

func TestAJobDoesNotRunOnIntoTheNextOccurrence(t *testing.T) {
	for _, passed := range []job.Time{10, 30} {
		s := newPair(t, "")
		s.reserve("r", "Nodes=n1 Flags=DAILY")
		id := s.sbatch("reservation=r").ID
		s.Time += passed * 60_000
		s.change("Skip=")
		s.endsIn(id, 0)
	}
}

func TestAJobStartsInTheLastMinuteOfItsReservation(t *testing.T) {
	onBothSearches(t, "", func(t *testing.T, s *site) {
		s.reserveAt(s.Time, "r", fmt.Sprint("Nodes=n1 EndTime=", s.Time/1000+50))
		if j := s.runsAfter(s.sbatch("reservation=r time=1").ID, 0); j.Times.LimitEnd != s.Snapshot().Reservation("r").End {
			t.Errorf("it ends at %d, its reservation at %d", j.Times.LimitEnd, s.Snapshot().Reservation("r").End)
		}
	})
}
