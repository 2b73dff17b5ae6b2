package property

import (
	"fmt"
	"strings"
	"testing"

	"muster/job"
	"muster/state"
)

// updateReservation updates the reservation named "r".
func (tc *testCluster) updateReservation(fields string) {
	tc.t.Helper()
	if _, err := tc.Reserve(tc.t, "update", "r", strings.Fields(fields)...); err != nil {
		tc.t.Fatal(err)
	}
}

// checkEndsIn checks that a running job reaches its limit in the given number of minutes, rounded
// to the nearest.
func (tc *testCluster) checkEndsIn(id job.ID, minutes job.Time) {
	tc.t.Helper()
	if in := (tc.Snapshot().Job(id).Times.LimitEnd - tc.Time + 30_000) / 60_000; in != minutes {
		tc.t.Errorf("job %d ends in %d minutes, want %d", id, in, minutes)
	}
}

func TestReservationEnd_JobsFollowUpdates(t *testing.T) {
	withAndWithoutGrid(t, "", func(t *testing.T, tc *testCluster) {
		tc.reserve("r", "Nodes=n1")
		short := tc.sbatch("reservation=r time=20")
		long := tc.sbatch("reservation=r time=60")
		endless := tc.sbatch("reservation=r")
		if long.Times.Limit != 60 {
			t.Errorf("time limit is %d minutes, want the requested 60", long.Times.Limit)
		}
		outside := tc.sbatch("nodelist=n1 exclusive time=5").ID
		for _, c := range []struct {
			update               string
			short, long, endless job.Time
		}{
			{"Comment=x", 20, 30, 30}, {"Duration=45", 20, 45, 45}, {"Duration=10", 10, 10, 10}, {"Duration=90", 20, 60, 90},
		} {
			tc.updateReservation(c.update)
			tc.checkEndsIn(short.ID, c.short)
			tc.checkEndsIn(long.ID, c.long)
			tc.checkEndsIn(endless.ID, c.endless)
			tc.checkPlannedIn(outside, c.endless)
		}
		tc.updateReservation("Duration=10 Flags=FLEX")
		tc.checkEndsIn(long.ID, 60)
	})
}

func TestReservationEnd_CapsSuspendedAndExtendedJobs(t *testing.T) {
	tc := newTwoNodeCluster(t, "")
	tc.reserve("r", "Nodes=n1")
	id := tc.sbatch("reservation=r time=25").ID
	targets := []state.Target{{Job: id}}
	tc.commit(&state.Suspend{Targets: targets})
	tc.Time += 10 * 60_000
	tc.commit(&state.Suspend{Targets: targets, Resume: true})
	tc.checkEndsIn(id, 20)
	tc.commit(&state.Update{Target: targets[0], Limit: new(job.Minutes(600)), ByOperator: true})
	tc.checkEndsIn(id, 20)
}

func TestReservationEnd_JobDoesNotEnterNextOccurrence(t *testing.T) {
	for _, passed := range []job.Time{10, 30} {
		tc := newTwoNodeCluster(t, "")
		tc.reserve("r", "Nodes=n1 Flags=DAILY")
		id := tc.sbatch("reservation=r").ID
		tc.Time += passed * 60_000
		tc.updateReservation("Skip=")
		tc.checkEndsIn(id, 0)
	}
}

func TestReservationEnd_JobStartsInLastMinute(t *testing.T) {
	withAndWithoutGrid(t, "", func(t *testing.T, tc *testCluster) {
		tc.reserveAt(tc.Time, "r", fmt.Sprint("Nodes=n1 EndTime=", tc.Time/1000+50))
		if j := tc.requireRunningAfter(tc.sbatch("reservation=r time=1").ID, 0); j.Times.LimitEnd != tc.Snapshot().Reservation("r").End {
			t.Errorf("job ends at %d, want the reservation's end at %d", j.Times.LimitEnd, tc.Snapshot().Reservation("r").End)
		}
	})
}
