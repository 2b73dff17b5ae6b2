package property

import (
	"fmt"
	"testing"

	"muster/job"
)

// deadlineIn returns the option for a deadline the given number of minutes from now. The parser's
// clock is fixed at the epoch, so the offset includes the current time.
func (tc *testCluster) deadlineIn(minutes int) string {
	return fmt.Sprintf(" deadline=now+%dminutes", int(tc.Time/60_000)+minutes)
}

func TestDeadline_CapsTimeLimit(t *testing.T) {
	tc := newTwoNodeCluster(t, "")
	for _, line := range []string{"time=600 time-min=5", "time-min=5", ""} {
		j := tc.sbatch(line + tc.deadlineIn(60))
		if spare := j.Request.Timing.Deadline - j.Times.LimitEnd; spare < 0 || spare > 60_000 {
			t.Errorf("%q: time limit is %d minutes, want it to end at the deadline in 60", line, j.Times.Limit)
		}
	}
	if j := tc.sbatch("time=10" + tc.deadlineIn(60)); j.Times.Limit != 10 {
		t.Errorf("time limit is %d minutes, want the requested 10", j.Times.Limit)
	}
}

func TestDeadline_WithoutTimeLimitIsBackfilled(t *testing.T) {
	for deadline, want := range map[int]int{11: 10, 60: 20} {
		tc := newTwoNodeCluster(t, "")
		tc.sbatch("time=20 exclusive")
		tc.sbatch("time=20 nodes=2 exclusive")
		tc.sbatch("") // identical to the next job except for the deadline
		if j := tc.sbatch(tc.deadlineIn(deadline)); j.Times.Start == 0 || int(j.Times.Limit) > want || int(j.Times.Limit) < want-1 {
			t.Errorf("deadline in %d minutes: job is %v with a limit of %d minutes, want it running with %d", deadline, j.State, j.Times.Limit, want)
		}
	}
}

func TestDeadline_WithoutTimeLimitDoesNotExpireEarly(t *testing.T) {
	tc := newTwoNodeCluster(t, "")
	tc.enforceLimit("qos normal set maxwall=60")
	tc.sbatch("time=5 nodes=2 exclusive")
	id := tc.enqueue(tc.deadlineIn(10))
	if expired := tc.preview().Expired; len(expired) > 0 {
		t.Fatal("job expired because its QOS's MaxWall does not fit before the deadline")
	}
	tc.requireRunningAfter(id, 6)
}

func TestDeadline_KeepsPartitionDefaultTime(t *testing.T) {
	tc := newTwoNodeCluster(t, "[[partition]]\nname = \"timed\"\ndefault_time = 30")
	tc.sbatch("time=20 exclusive")
	tc.sbatch("time=20 nodes=2 exclusive")
	if j := tc.sbatch("partition=timed" + tc.deadlineIn(100)); j.State != job.Pending {
		t.Errorf("job started with a limit of %d minutes, want it pending until the default 30 fit", j.Times.Limit)
	}
}
