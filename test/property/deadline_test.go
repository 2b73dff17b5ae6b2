package property

import (
	"fmt"
	"testing"

	"muster/job"
)

// deadlineIn returns the option for a deadline the given number of minutes from now. The parser's
// clock is fixed at the epoch, so the offset includes the current time.
func (s *testCluster) deadlineIn(minutes int) string {
	return fmt.Sprintf(" deadline=now+%dminutes", int(s.Time/60_000)+minutes)
}

func TestDeadline_CapsTimeLimit(t *testing.T) {
	s := newTwoNodeCluster(t, "")
	for _, line := range []string{"time=600 time-min=5", "time-min=5", ""} {
		j := s.sbatch(line + s.deadlineIn(60))
		if spare := j.Request.Timing.Deadline - j.Times.LimitEnd; spare < 0 || spare > 60_000 {
			t.Errorf("%q: time limit is %d minutes, want it to end at the deadline in 60", line, j.Times.Limit)
		}
	}
	if j := s.sbatch("time=10" + s.deadlineIn(60)); j.Times.Limit != 10 {
		t.Errorf("time limit is %d minutes, want the requested 10", j.Times.Limit)
	}
}

func TestDeadline_WithoutTimeLimitIsBackfilled(t *testing.T) {
	for deadline, want := range map[int]int{11: 10, 60: 20} {
		s := newTwoNodeCluster(t, "")
		s.sbatch("time=20 exclusive")
		s.sbatch("time=20 nodes=2 exclusive")
		s.sbatch("") // identical to the next job except for the deadline
		if j := s.sbatch(s.deadlineIn(deadline)); j.Times.Start == 0 || int(j.Times.Limit) > want || int(j.Times.Limit) < want-1 {
			t.Errorf("deadline in %d minutes: job is %v with a limit of %d minutes, want it running with %d", deadline, j.State, j.Times.Limit, want)
		}
	}
}

func TestDeadline_WithoutTimeLimitDoesNotExpireEarly(t *testing.T) {
	s := newTwoNodeCluster(t, "")
	s.enforceLimit("qos normal set maxwall=60")
	s.sbatch("time=5 nodes=2 exclusive")
	id := s.enqueue(s.deadlineIn(10))
	if expired := s.preview().Expired; len(expired) > 0 {
		t.Fatal("job expired because its QOS's MaxWall does not fit before the deadline")
	}
	s.requireRunningAfter(id, 6)
}

func TestDeadline_KeepsPartitionDefaultTime(t *testing.T) {
	s := newTwoNodeCluster(t, "[[partition]]\nname = \"timed\"\ndefault_time = 30")
	s.sbatch("time=20 exclusive")
	s.sbatch("time=20 nodes=2 exclusive")
	if j := s.sbatch("partition=timed" + s.deadlineIn(100)); j.State != job.Pending {
		t.Errorf("job started with a limit of %d minutes, want it pending until the default 30 fit", j.Times.Limit)
	}
}
