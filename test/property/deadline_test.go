package property

import (
	"fmt"
	"testing"

	"muster/job"
)

// deadlineIn is the option for a deadline so many minutes ahead; "now" is 0 to the parser.
func (s *site) deadlineIn(minutes int) string {
	return fmt.Sprintf(" deadline=now+%dminutes", int(s.Time/60_000)+minutes)
}

func TestAJobEndsByItsDeadline(t *testing.T) {
	s := newPair(t, "")
	for _, line := range []string{"time=600 time-min=5", "time-min=5", ""} {
		j := s.sbatch(line + s.deadlineIn(60))
		if spare := j.Request.Timing.Deadline - j.Times.LimitEnd; spare < 0 || spare > 60_000 {
			t.Errorf("%q: has %d minutes, with a deadline in 60", line, j.Times.Limit)
		}
	}
	if j := s.sbatch("time=10" + s.deadlineIn(60)); j.Times.Limit != 10 {
		t.Errorf("a job of 10 minutes has %d", j.Times.Limit)
	}
}

func TestADeadlineWithoutATimeIsBackfilled(t *testing.T) {
	for deadline, want := range map[int]int{11: 10, 60: 20} {
		s := newPair(t, "")
		s.sbatch("time=20 exclusive")
		s.sbatch("time=20 nodes=2 exclusive")
		s.sbatch("") // the same but for the deadline
		if j := s.sbatch(s.deadlineIn(deadline)); j.Times.Start == 0 || int(j.Times.Limit) > want || int(j.Times.Limit) < want-1 {
			t.Errorf("with a deadline in %d minutes it is %v for %d, want it to run for %d", deadline, j.State, j.Times.Limit, want)
		}
	}
}

func TestADeadlineWithoutATimeWaitsUntilItsLastMinute(t *testing.T) {
	s := newPair(t, "")
	s.limitBy("qos normal set maxwall=60")
	s.sbatch("time=5 nodes=2 exclusive")
	id := s.enqueue(s.deadlineIn(10))
	if expired := s.preview().Expired; len(expired) > 0 {
		t.Fatal("it expires, since MaxWall of its QOS does not fit")
	}
	s.runsAfter(id, 6)
}

func TestADeadlineDoesNotShortenThePartitionsDefaultTime(t *testing.T) {
	s := newPair(t, "[[partition]]\nname = \"timed\"\ndefault_time = 30")
	s.sbatch("time=20 exclusive")
	s.sbatch("time=20 nodes=2 exclusive")
	if j := s.sbatch("partition=timed" + s.deadlineIn(100)); j.State != job.Pending {
		t.Errorf("it runs for %d of 30 minutes", j.Times.Limit)
	}
}
