package property

import (
	"fmt"
	"strings"
	"testing"

	"muster/job"
	"muster/state"
)

// updateReservation updates the reservation named "r".
func (s *testCluster) updateReservation(fields string) {
	s.t.Helper()
	if _, err := s.Reserve(s.t, "update", "r", strings.Fields(fields)...); err != nil {
		s.t.Fatal(err)
	}
}

// checkEndsIn checks that a running job reaches its limit in the given number of minutes, rounded
// to the nearest.
func (s *testCluster) checkEndsIn(id job.ID, minutes job.Time) {
	s.t.Helper()
	if in := (s.Snapshot().Job(id).Times.LimitEnd - s.Time + 30_000) / 60_000; in != minutes {
		s.t.Errorf("job %d ends in %d minutes, want %d", id, in, minutes)
	}
}

func TestReservationEnd_JobsFollowUpdates(t *testing.T) {
	withAndWithoutGrid(t, "", func(t *testing.T, s *testCluster) {
		s.reserve("r", "Nodes=n1")
		short := s.sbatch("reservation=r time=20")
		long := s.sbatch("reservation=r time=60")
		endless := s.sbatch("reservation=r")
		if long.Times.Limit != 60 {
			t.Errorf("time limit is %d minutes, want the requested 60", long.Times.Limit)
		}
		outside := s.sbatch("nodelist=n1 exclusive time=5").ID
		for _, c := range []struct {
			update               string
			short, long, endless job.Time
		}{
			{"Comment=x", 20, 30, 30}, {"Duration=45", 20, 45, 45}, {"Duration=10", 10, 10, 10}, {"Duration=90", 20, 60, 90},
		} {
			s.updateReservation(c.update)
			s.checkEndsIn(short.ID, c.short)
			s.checkEndsIn(long.ID, c.long)
			s.checkEndsIn(endless.ID, c.endless)
			s.checkPlannedIn(outside, c.endless)
		}
		s.updateReservation("Duration=10 Flags=FLEX")
		s.checkEndsIn(long.ID, 60)
	})
}

func TestReservationEnd_CapsSuspendedAndExtendedJobs(t *testing.T) {
	s := newTwoNodeCluster(t, "")
	s.reserve("r", "Nodes=n1")
	id := s.sbatch("reservation=r time=25").ID
	targets := []state.Target{{Job: id}}
	s.commit(&state.Suspend{Targets: targets})
	s.Time += 10 * 60_000
	s.commit(&state.Suspend{Targets: targets, Resume: true})
	s.checkEndsIn(id, 20)
	s.commit(&state.Update{Target: targets[0], Limit: new(job.Minutes(600))})
	s.checkEndsIn(id, 20)
}

func TestReservationEnd_JobDoesNotEnterNextOccurrence(t *testing.T) {
	for _, passed := range []job.Time{10, 30} {
		s := newTwoNodeCluster(t, "")
		s.reserve("r", "Nodes=n1 Flags=DAILY")
		id := s.sbatch("reservation=r").ID
		s.Time += passed * 60_000
		s.updateReservation("Skip=")
		s.checkEndsIn(id, 0)
	}
}

func TestReservationEnd_JobStartsInLastMinute(t *testing.T) {
	withAndWithoutGrid(t, "", func(t *testing.T, s *testCluster) {
		s.reserveAt(s.Time, "r", fmt.Sprint("Nodes=n1 EndTime=", s.Time/1000+50))
		if j := s.requireRunningAfter(s.sbatch("reservation=r time=1").ID, 0); j.Times.LimitEnd != s.Snapshot().Reservation("r").End {
			t.Errorf("job ends at %d, want the reservation's end at %d", j.Times.LimitEnd, s.Snapshot().Reservation("r").End)
		}
	})
}
