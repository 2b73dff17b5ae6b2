package requests

import (
	"fmt"
	"strings"
	"testing"

	"muster/ctld/reservation"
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

func TestFlexibleJobsPreferTheirReservation(t *testing.T) {
	for _, fields := range []string{"Flags=FLEX", "Flags=FLEX CoreCnt=4", "Flags=ANY_NODES"} {
		s := newPair(t, "")
		s.reserve("r", "Nodes=n2 "+fields)
		s.sbatch("time=5 gres=gpu:1 nodelist=n1") // packing would fill this one up
		for _, want := range []string{"n2", "n1"} {
			if j := s.sbatch("time=5 reservation=r gres=gpu:3"); j.Alloc.Nodes[0].Name != want {
				t.Errorf("%s: job %d runs on %s, want %s", fields, j.ID, j.Alloc.Nodes[0].Name, want)
			}
		}
	}
}

func TestMaintenanceGoesBeforeReservedCores(t *testing.T) {
	onBothSearches(t, "", func(t *testing.T, s *site) {
		s.reserve("cores", "Nodes=n1 CoreCnt=4")
		s.reserveAt(s.Time, "work", "Nodes=n1 Flags=MAINT Duration=10")
		inCores, outside := s.sbatch("time=5 reservation=cores ntasks=4"), s.sbatch("time=5 nodelist=n1 nodes=1 ntasks=5")
		if inCores.State != job.Pending {
			t.Error("a job runs during maintenance")
		}
		s.plannedIn(outside.ID, 30)
		s.runsAfter(s.sbatch("time=5 reservation=work ntasks=8").ID, 0)
		s.runsAfter(inCores.ID, 11)
	})
}

func TestAJobLargerThanItsReservedCoresIsToldSo(t *testing.T) {
	s := newPair(t, "")
	s.reserve("r", "Nodes=n1 CoreCnt=2")
	id := s.sbatch("time=5 reservation=r ntasks=3").ID
	why := s.feed.Update(s.Root()).Plan(s.Time, s.budget).Verdicts[0].Reasons[0]
	if why.Reason != job.ReasonReservation || !strings.Contains(why.Detail, "more than reservation r") {
		t.Errorf("it waits for %+v", why)
	}
	if _, err := s.Reserve(t, "update", "r", "CoreCnt=4"); err != nil {
		t.Fatal(err)
	}
	s.runsAfter(id, 1)
}

func TestAReservationLendsItsNodes(t *testing.T) {
	const conf = "preempt = \"qos\"\npreempt_exempt_time = \"1h\""
	onBothSearches(t, conf, func(t *testing.T, s *site) {
		s.reserve("r", "Nodes=ALL MaxStartDelay=2")
		for _, line := range []string{"", "signal=USR1@60", "signal=R:USR1@121"} {
			if j := s.sbatch("time=20 " + line); j.State != job.Pending {
				t.Errorf("%q: runs on reserved nodes", line)
			}
		}
		const borrower = "time=10 nodes=2 exclusive signal=R:USR1@90"
		s.runsAfter(s.sbatch(borrower).ID, 0)
		s.sbatch(borrower) // ahead in the queue
		id := s.enqueue("time=15 reservation=r")
		if list := s.feed.Update(s.Root()).Plan(s.Time, s.budget).Preempt; len(list) != 1 || list[0].Grace != 90 {
			t.Errorf("preempted: %+v, want one job with 90 s to go", list)
		}
		s.runsAfter(id, 2)
	})
}

func TestAHeterogeneousJobTakesLentNodesBack(t *testing.T) {
	onBothSearches(t, `preempt = "qos"`, func(t *testing.T, s *site) {
		s.reserve("r", "Nodes=ALL MaxStartDelay=2")
		s.runsAfter(s.sbatch("time=10 nodes=2 exclusive signal=R:USR1@30").ID, 0)
		s.submit(optionsIn("time=15 reservation=r"), optionsIn("time=15 reservation=r"))
		s.runsAfter(2, 2)
	})
}

func TestAReservationReplacesNodesWithOnesThatNobodyWasPromised(t *testing.T) {
	s := newSearch(t, scenario{}, 4, 0).site
	s.watch = nil
	s.reserve("r", "NodeCnt=1 Flags=REPLACE")
	s.sbatch("time=10 nodelist=n3")
	s.sbatch("time=10 nodelist=n[2-3] exclusive")
	s.sbatch("time=10 reservation=r")
	if next, ok := reservation.Replenished(s.Root(), s.Time, s.Root().Reservation("r")); !ok || next.NodeList != "n4" {
		t.Errorf("it becomes %+v, want n4 in it", next)
	}
}

func TestJobsOfAReservationComeFirstUnlessOthersMayPreemptThem(t *testing.T) {
	for policy, want := range map[string]job.State{"": job.Running, `order = "balanced"`: job.Running, `preempt = "partition_prio"`: job.Pending} {
		s := newPair(t, policy+"\n[[partition]]\nname = \"upper\"\npriority_tier = 2")
		s.reserve("r", "Nodes=n1")
		s.enqueue("time=5 licenses=a:2 partition=upper")
		if j := s.sbatch("time=5 licenses=a:2 reservation=r"); j.State != want {
			t.Errorf("%q: the job of the reservation is %v, want %v", policy, j.State, want)
		}
	}
}
