package requests

import (
	"fmt"
	"testing"

	"muster/job"
)

func TestWhoRunsWhereReservationsOverlap(t *testing.T) {
	for _, c := range []struct {
		first, second     string
		inFirst, inSecond job.State
	}{
		{"", "Flags=OVERLAP", job.Pending, job.Running},
		{"", "Flags=OVERLAP CoreCnt=2", job.Running, job.Running},
		{"", "Flags=MAINT", job.Pending, job.Running},
		{"Flags=OVERLAP", "Flags=OVERLAP", job.Running, job.Running},
		{"Flags=OVERLAP", "Flags=MAINT", job.Pending, job.Running},
	} {
		t.Run(c.first+" under "+c.second, func(t *testing.T) {
			s := newPair(t, "")
			s.reserve("first", "Nodes=n1 "+c.first)
			s.reserve("second", "Nodes=n1 "+c.second)
			a, b := s.sbatch("time=5 reservation=first").State, s.sbatch("time=5 reservation=second").State
			if a != c.inFirst || b != c.inSecond {
				t.Errorf("jobs are %v and %v, want %v and %v", a, b, c.inFirst, c.inSecond)
			}
		})
	}
}

func TestAMagneticReservationCutsNoJobShort(t *testing.T) {
	s := newPair(t, "")
	s.reserve("r", "Nodes=n1 Flags=MAGNETIC")
	for line, want := range map[string]string{"time=20": "r", "time=600": "", "time=600 time-min=60": "", "time=600 time-min=10": "r"} {
		if j := s.sbatch(line); j.Alloc.Reservation != want {
			t.Errorf("%s: runs for %d minutes in reservation %q, want %q", line, j.Times.Limit, j.Alloc.Reservation, want)
		}
	}
}

func TestJobsCombineWhatIsReservedWithWhatIsFree(t *testing.T) {
	for _, c := range []struct {
		reserved, line string
		running        int
	}{
		{"Licenses=a:2,b:2", "licenses=a|b", 4},
		{"Licenses=a:2", "licenses=a,b", 2},
		{"Licenses=a:1", "licenses=a:2", 1},
		{"CoreCnt=2 Flags=FLEX", "cpus-per-task=4", 4},
		{"CoreCnt=2", "cpus-per-task=1", 2},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			s := newPair(t, "")
			s.reserve("r", "Nodes=n1 "+c.reserved)
			const jobs = 5
			for range jobs {
				s.enqueue("time=5 reservation=r " + c.line)
			}
			for range 2 {
				if s.plan(false); jobs-int(s.Root().WaitingCount()) != c.running {
					t.Errorf("%d of %d jobs wait", s.Root().WaitingCount(), jobs)
				}
			}
		})
	}
}

func TestPreemptionWithinAReservation(t *testing.T) {
	for _, mode := range []string{"CANCEL", "SUSPEND"} {
		s := newPair(t, fmt.Sprintf("preempt = \"partition_prio\"\npreempt_mode = %q", mode)+urgent)
		s.reserve("r", "Nodes=n1")
		s.sbatch("time=20 reservation=r ntasks=8")
		outside := s.sbatch("time=20 ntasks=8").ID
		id := s.sbatch("time=5 reservation=r partition=urgent").ID
		s.minute()
		if a, b := s.Root().Job(id).State, s.Root().Job(outside).State; a != job.Running || b != job.Running {
			t.Errorf("%s: the urgent job is %v, the one outside %v", mode, a, b)
		}
	}
}
