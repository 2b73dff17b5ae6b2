package property

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"muster/ctld/reservation"
	"muster/job"
	"muster/state"
)

func TestReservation_OverlapPrecedence(t *testing.T) {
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
			s := newTwoNodeCluster(t, "")
			s.reserve("first", "Nodes=n1 "+c.first)
			s.reserve("second", "Nodes=n1 "+c.second)
			a := s.sbatch("time=5 reservation=first").State
			b := s.sbatch("time=5 reservation=second").State
			if a != c.inFirst || b != c.inSecond {
				t.Errorf("jobs are %v and %v, want %v and %v", a, b, c.inFirst, c.inSecond)
			}
		})
	}
}

func TestReservation_MagneticAttractsOnlyJobsThatFit(t *testing.T) {
	s := newTwoNodeCluster(t, "")
	s.reserve("r", "Nodes=n1 Flags=MAGNETIC")
	for line, want := range map[string]string{"time=20": "r", "time=600": "", "time=600 time-min=60": "", "time=600 time-min=10": "r"} {
		if j := s.sbatch(line); j.Alloc.Reservation != want {
			t.Errorf("%s: runs for %d minutes in reservation %q, want %q", line, j.Times.Limit, j.Alloc.Reservation, want)
		}
	}
}

func TestReservation_JobsCombineReservedAndFreeResources(t *testing.T) {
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
			s := newTwoNodeCluster(t, "")
			s.reserve("r", "Nodes=n1 "+c.reserved)
			const jobs = 5
			for range jobs {
				s.enqueue("time=5 reservation=r " + c.line)
			}
			for range 2 {
				s.runCycle(false)
				if jobs-int(s.Snapshot().PendingCount()) != c.running {
					t.Errorf("%d of %d jobs are pending", s.Snapshot().PendingCount(), jobs)
				}
			}
		})
	}
}

func TestReservation_PreemptsWithinReservation(t *testing.T) {
	for _, mode := range []string{"CANCEL", "SUSPEND"} {
		s := newTwoNodeCluster(t, fmt.Sprintf("preempt = \"partition_prio\"\npreempt_mode = %q", mode)+urgentPartition)
		s.reserve("r", "Nodes=n1")
		s.sbatch("time=20 reservation=r ntasks=8")
		outside := s.sbatch("time=20 ntasks=8").ID
		id := s.sbatch("time=5 reservation=r partition=urgent").ID
		s.advanceMinute()
		if a, b := s.Snapshot().Job(id).State, s.Snapshot().Job(outside).State; a != job.Running || b != job.Running {
			t.Errorf("%s: the urgent job is %v, the one outside %v", mode, a, b)
		}
	}
}

func TestReservation_FlexJobsPreferReservedNodes(t *testing.T) {
	for _, fields := range []string{"Flags=FLEX", "Flags=FLEX CoreCnt=4", "Flags=ANY_NODES"} {
		s := newTwoNodeCluster(t, "")
		s.reserve("r", "Nodes=n2 "+fields)
		s.sbatch("time=5 gres=gpu:1 nodelist=n1") // GPU packing alone would choose this node
		for _, want := range []string{"n2", "n1"} {
			if j := s.sbatch("time=5 reservation=r gres=gpu:3"); j.Alloc.Nodes[0].Name != want {
				t.Errorf("%s: job %d runs on %s, want %s", fields, j.ID, j.Alloc.Nodes[0].Name, want)
			}
		}
	}
}

func TestReservation_MaintOverridesReservedCores(t *testing.T) {
	withAndWithoutGrid(t, "", func(t *testing.T, s *testCluster) {
		s.reserve("cores", "Nodes=n1 CoreCnt=4")
		s.reserveAt(s.Time, "work", "Nodes=n1 Flags=MAINT Duration=10")
		inCores := s.sbatch("time=5 reservation=cores ntasks=4")
		outside := s.sbatch("time=5 nodelist=n1 nodes=1 ntasks=5")
		if inCores.State != job.Pending {
			t.Error("a job started during the maintenance reservation")
		}
		s.checkPlannedIn(outside.ID, 30)
		s.requireRunningAfter(s.sbatch("time=5 reservation=work ntasks=8").ID, 0)
		s.requireRunningAfter(inCores.ID, 11)
	})
}

func TestReservation_ReasonForJobExceedingReservedCores(t *testing.T) {
	s := newTwoNodeCluster(t, "")
	s.reserve("r", "Nodes=n1 CoreCnt=2")
	id := s.sbatch("time=5 reservation=r ntasks=3").ID
	reason := s.feed.Update(s.Snapshot()).Plan(s.Time, s.budget).Diagnoses[0].Reasons[0]
	if reason.Reason != job.ReasonReservation || !strings.Contains(reason.Detail, "more than reservation r") {
		t.Errorf("pending reason is %+v, want one that says the job exceeds reservation r", reason)
	}
	if _, err := s.Reserve(t, "update", "r", "CoreCnt=4"); err != nil {
		t.Fatal(err)
	}
	s.requireRunningAfter(id, 1)
}

func TestReservation_MaxStartDelayLendsNodes(t *testing.T) {
	const conf = "preempt = \"qos\"\npreempt_exempt_time = \"1h\""
	withAndWithoutGrid(t, conf, func(t *testing.T, s *testCluster) {
		s.reserve("r", "Nodes=ALL MaxStartDelay=2")
		for _, line := range []string{"", "signal=USR1@60", "signal=R:USR1@121"} {
			if j := s.sbatch("time=20 " + line); j.State != job.Pending {
				t.Errorf("%q: job started on reserved nodes", line)
			}
		}
		const borrower = "time=10 nodes=2 exclusive signal=R:USR1@90"
		s.requireRunningAfter(s.sbatch(borrower).ID, 0)
		s.sbatch(borrower) // ahead in the queue
		id := s.enqueue("time=15 reservation=r")
		if list := s.feed.Update(s.Snapshot()).Plan(s.Time, s.budget).Preempt; len(list) != 1 || list[0].Grace != 90 {
			t.Errorf("preempted %+v, want one job with a grace time of 90 s", list)
		}
		s.requireRunningAfter(id, 2)
	})
}

func TestReservation_HetJobReclaimsLentNodes(t *testing.T) {
	withAndWithoutGrid(t, `preempt = "qos"`, func(t *testing.T, s *testCluster) {
		s.reserve("r", "Nodes=ALL MaxStartDelay=2")
		s.requireRunningAfter(s.sbatch("time=10 nodes=2 exclusive signal=R:USR1@30").ID, 0)
		s.submit(splitOptions("time=15 reservation=r"), splitOptions("time=15 reservation=r"))
		s.requireRunningAfter(2, 2)
	})
}

func TestReservation_ReplacePrefersUnpromisedNodes(t *testing.T) {
	s := newSimulation(t, scenario{}, 4, 0).testCluster
	s.onPlan = nil
	s.reserve("r", "NodeCnt=1 Flags=REPLACE")
	s.sbatch("time=10 nodelist=n3")
	s.sbatch("time=10 nodelist=n[2-3] exclusive")
	s.sbatch("time=10 reservation=r")
	if next, ok := reservation.ReplaceNodes(s.Snapshot(), s.Time, s.Snapshot().Reservation("r")); !ok || next.NodeList != "n4" {
		t.Errorf("replenished reservation is %+v, want node n4", next)
	}
}

func TestReservation_PromisedNodeReplacesOnlyLostNode(t *testing.T) {
	for _, c := range []struct {
		until, want string
		lost        bool
	}{{"time=10", "n1", false}, {"time=10", "n2", true}, {"time=60", "n2", false}} {
		s := newSimulation(t, scenario{}, 4, 0).testCluster
		s.onPlan = nil
		s.reserve("r", "NodeCnt=1 Flags=REPLACE")
		s.sbatch("nodelist=n3 " + c.until)
		s.sbatch("time=10 nodelist=n[2-4] exclusive")
		s.sbatch("time=10 reservation=r")
		if c.lost {
			s.MustApply(t, &state.UpdateNodes{Names: []string{"n1"}, State: "DRAIN", Reason: new("fan")})
		}
		r := s.Snapshot().Reservation("r")
		if next, ok := reservation.ReplaceNodes(s.Snapshot(), s.Time, r); ok {
			r = next
		}
		if r.NodeList != c.want {
			t.Errorf("%+v: reservation has nodes %s", c, r.NodeList)
		}
	}
}

func TestReservation_JobsGoFirstUnlessPreemptible(t *testing.T) {
	for policy, want := range map[string]job.State{"": job.Running, `order = "balanced"`: job.Running, `preempt = "partition_prio"`: job.Pending} {
		s := newTwoNodeCluster(t, policy+"\n[[partition]]\nname = \"upper\"\npriority_tier = 2")
		s.reserve("r", "Nodes=n1")
		s.enqueue("time=5 licenses=a:2 partition=upper")
		if j := s.sbatch("time=5 licenses=a:2 reservation=r"); j.State != want {
			t.Errorf("%q: the job in the reservation is %v, want %v", policy, j.State, want)
		}
	}
}

func TestReservation_MagneticJobsGoFirstOnlyInside(t *testing.T) {
	for _, order := range []string{"", `order = "balanced"`} {
		for _, c := range []struct {
			lines   []string
			running []job.ID
		}{
			{[]string{"licenses=a:2 nodelist=n2", "licenses=a:2"}, []job.ID{2}},
			{[]string{"exclusive nodelist=n1", "exclusive reservation=r"}, []job.ID{1}},
			{[]string{"exclusive reservation=r", "exclusive nodelist=n1"}, []job.ID{1}},
			{[]string{"exclusive nodelist=n2", "exclusive partition=main,short", "exclusive"}, []job.ID{1, 2}},
			{[]string{"exclusive array=1-3"}, []job.ID{2, 3}},
			{[]string{"exclusive array=1-3%1"}, []job.ID{2}},
		} {
			s := newTwoNodeCluster(t, order)
			s.reserve("r", "Nodes=n1 Flags=MAGNETIC")
			for _, line := range c.lines {
				s.enqueue("time=5 " + line)
			}
			s.runCycle(true)
			s.runCycle(false)
			var running []job.ID
			for j := range s.Snapshot().AllocatedJobs() {
				running = append(running, j.ID)
			}
			slices.Sort(running)
			if !slices.Equal(running, c.running) {
				t.Errorf("%s %q: jobs %v run, want %v", order, c.lines, running, c.running)
			}
		}
	}
}

func TestReservation_OwnPromiseDoesNotBlockMagnetic(t *testing.T) {
	s := newTwoNodeCluster(t, "")
	s.reserveAt(s.Time+60_000, "r", "Nodes=n1 Flags=MAGNETIC Duration=60")
	s.sbatch("time=10 exclusive")
	s.requireRunningAfter(s.sbatch("time=20 licenses=a:2").ID, 2)
}

func TestReservation_MaintTakesReservedCoresAsLastResort(t *testing.T) {
	for _, first := range []string{"Nodes=n1", "Nodes=n1 CoreCnt=8"} {
		s := newTwoNodeCluster(t, "")
		s.reserve("first", first)
		s.reserve("anywhere", "CoreCnt=1 Flags=MAINT")
		if nodes := s.Snapshot().Reservation("anywhere").Nodes; nodes[0] != s.Snapshot().NodeByName("n2").ID {
			t.Errorf("%s: reserved cores were chosen although others are free", first)
		}
		s.reserve("work", "Nodes=n1 CoreCnt=4 Flags=MAINT")
		s.requireRunningAfter(s.sbatch("time=5 reservation=work ntasks=4").ID, 0)
		s.requireRunningAfter(s.sbatch("time=5 reservation=first ntasks=4").ID, 0)
	}
}

func TestReservation_SkipsCoresUsedByOverlappingReservation(t *testing.T) {
	s := newTwoNodeCluster(t, "")
	s.reserve("first", "Nodes=n[1-2] CoreCnt=16")
	s.reserve("second", "Nodes=n1 CoreCnt=8 Flags=OVERLAP")
	s.requireRunningAfter(s.sbatch("time=5 reservation=second ntasks=8").ID, 0)
	s.requireRunningAfter(s.sbatch("time=5 reservation=first").ID, 0)
}

func TestReservation_PrefersFreeNodes(t *testing.T) {
	for _, size := range []string{"NodeCnt=1", "CoreCnt=1"} {
		for _, c := range [][2]string{{"", "Flags=MAINT"}, {"", "Flags=OVERLAP"}, {"Flags=MAINT", ""}, {"job", "Flags=IGNORE_JOBS"}} {
			s := newTwoNodeCluster(t, "")
			if c[0] == "job" {
				s.sbatch("time=5 exclusive")
			} else {
				s.reserve("first", "Nodes=n1 "+c[0])
			}
			s.reserve("r", size+" "+c[1])
			if s.Snapshot().Reservation("r").Nodes[0] != s.Snapshot().NodeByName("n2").ID {
				t.Errorf("%s %q: reservation got the occupied node, want n2", size, c)
			}
		}
	}
}

func TestReservation_UpdateConflicts(t *testing.T) {
	for _, c := range []struct {
		first, second, update string
		ok                    bool
	}{
		{"Nodes=n2", "Licenses=b:1", "Nodes=n1 Flags=MAINT", false},
		{"Nodes=n2", "Licenses=b:1", "Nodes=n1 Flags=MAINT,IGNORE_JOBS", true},
		{"Licenses=a:1", "Nodes=n2", "Licenses=a:2", false},
		{"Licenses=a:1", "Nodes=n2", "Licenses=a:1", true},
		{"Nodes=n2", "Nodes=n2 CoreCnt=2 Flags=MAINT", "Duration=40", true},
		{"Nodes=n2", "Nodes=n1 Flags=MAGNETIC", "Duration=40", true},
		{"Nodes=n2", "Nodes=n1 CoreCnt=8 Flags=MAGNETIC", "Duration=40", true},
	} {
		s := newTwoNodeCluster(t, "")
		s.reserve("first", c.first)
		s.reserve("second", c.second)
		s.requireRunningAfter(s.sbatch("time=5 nodelist=n1").ID, 0)
		if _, err := s.Reserve(t, "update", "second", strings.Fields(c.update)...); (err == nil) != c.ok {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestReservation_LaterOccurrencesConflict(t *testing.T) {
	for _, resource := range []string{"Nodes=n1", "Licenses=a:2"} {
		for hours, ok := range map[job.Time]bool{49: false, 50: true} {
			s := newTwoNodeCluster(t, "")
			s.reserveAt(s.Time+hours*3600_000, "once", resource+" Duration=30")
			_, err := s.Reserve(t, "create", "daily", resource, "Flags=DAILY", "Users=root", "Duration=30", fmt.Sprint("StartTime=", s.Time/1000+3600))
			if (err == nil) != ok {
				t.Errorf("%s, reserved in %d hours: %v", resource, hours, err)
			}
		}
	}
}

const featureNodesConfig = "[[node]]\nnames = \"x[1-2]\"\ncpus = 1\nmemory = 500\nfeatures = [\"x\"]\n" +
	"[[node]]\nnames = \"y[1-3]\"\ncpus = 1\nmemory = 500\nfeatures = [\"y\"]\n"

func TestReservation_NodeSelectionAndReplacement(t *testing.T) {
	for _, c := range []struct{ fields, nodes, withoutY1 string }{
		{"NodeCnt=1 Features=y Flags=REPLACE_DOWN", "y1", "y2"},
		{"NodeCnt=1 Features=y", "y1", "y2"},
		{"NodeCnt=1 Features=y Flags=STATIC_ALLOC", "y1", "y1"},
		{"NodeCnt=1 Features=y Flags=MAINT", "y1", "y1"},
		{"NodeCnt=3 Features=[x*1&y*2]", "x1,y[1-2]", "x1,y[2-3]"},
		{"NodeCnt=3 Features=[x|y]", "y[1-3]", "y[1-3]"},
	} {
		s := newTwoNodeCluster(t, featureNodesConfig)
		s.reserve("r", c.fields)
		r := s.Snapshot().Reservation("r")
		s.MustApply(t, &state.UpdateNodes{Names: []string{"y1"}, State: "DRAIN", Reason: new("fan")})
		next, changed := reservation.ReplaceNodes(s.Snapshot(), s.Time, r)
		if !changed {
			next = r
		}
		if r.NodeList != c.nodes || next.NodeList != c.withoutY1 {
			t.Errorf("%+v: reservation has %s, and %s after draining y1", c, r.NodeList, next.NodeList)
		}
	}
}

func TestReservation_ShrinkKeepsBusyNodes(t *testing.T) {
	s := newTwoNodeCluster(t, "")
	s.reserve("r", "NodeCnt=2")
	s.sbatch("time=5 reservation=r nodelist=n2")
	if _, err := s.Reserve(t, "update", "r", "NodeCnt=1"); err != nil || s.Snapshot().Reservation("r").NodeList != "n2" {
		t.Errorf("reservation has nodes %s, want n2 (error: %v)", s.Snapshot().Reservation("r").NodeList, err)
	}
}

func TestReservation_JobStartsInAnyListed(t *testing.T) {
	withAndWithoutGrid(t, "", func(t *testing.T, s *testCluster) {
		s.reserve("a", "Nodes=n1")
		s.reserve("b", "Nodes=n2")
		const line = "exclusive reservation=a,b time="
		first := s.sbatch(line + "20")
		second := s.sbatch(line + "2")
		third := s.sbatch(line + "60")
		if got := first.Alloc.Reservation + s.requireRunningAfter(second.ID, 0).Alloc.Reservation + s.requireRunningAfter(third.ID, 3).Alloc.Reservation; got != "abb" {
			t.Errorf("jobs ran in reservations %s, want abb", got)
		}
	})
}

func TestReservation_RejectsFeatureCountsWithCoreCnt(t *testing.T) {
	s := newTwoNodeCluster(t, featureNodesConfig)
	_, err := s.Reserve(t, "create", "r", "CoreCnt=2", "Features=[x*1&y*1]", "Users=root", "Duration=5", fmt.Sprint("StartTime=", s.Time/1000))
	if err == nil || !strings.Contains(err.Error(), "feature") {
		t.Errorf("got %v, want an error about features", err)
	}
}
