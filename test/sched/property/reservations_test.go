package property

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"muster/ctld/leader/reservation"
	"muster/job"
	"muster/sched"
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
			tc := newTwoNodeCluster(t, "")
			tc.reserve("first", "Nodes=n1 "+c.first)
			tc.reserve("second", "Nodes=n1 "+c.second)
			a := tc.sbatch("time=5 reservation=first").State
			b := tc.sbatch("time=5 reservation=second").State
			if a != c.inFirst || b != c.inSecond {
				t.Errorf("jobs are %v and %v, want %v and %v", a, b, c.inFirst, c.inSecond)
			}
		})
	}
}

func TestReservation_MagneticAttractsOnlyJobsThatFit(t *testing.T) {
	tc := newTwoNodeCluster(t, "")
	tc.reserve("r", "Nodes=n1 Flags=MAGNETIC")
	for line, want := range map[string]string{"time=20": "r", "time=600": "", "time=600 time-min=60": "", "time=600 time-min=10": "r"} {
		if j := tc.sbatch(line); j.Alloc.Reservation != want {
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
			tc := newTwoNodeCluster(t, "")
			tc.reserve("r", "Nodes=n1 "+c.reserved)
			const jobs = 5
			for range jobs {
				tc.enqueue("time=5 reservation=r " + c.line)
			}
			for range 2 {
				tc.runCycle(false)
				if jobs-int(tc.Snapshot().PendingCount()) != c.running {
					t.Errorf("%d of %d jobs are pending", tc.Snapshot().PendingCount(), jobs)
				}
			}
		})
	}
}

func TestReservation_PreemptsWithinReservation(t *testing.T) {
	for _, mode := range []string{"CANCEL", "SUSPEND"} {
		tc := newTwoNodeCluster(t, fmt.Sprintf("preempt = \"partition_prio\"\npreempt_mode = %q", mode)+urgentPartition)
		tc.reserve("r", "Nodes=n1")
		tc.sbatch("time=20 reservation=r ntasks=8")
		outside := tc.sbatch("time=20 ntasks=8").ID
		id := tc.sbatch("time=5 reservation=r partition=urgent").ID
		tc.advanceMinute()
		if a, b := tc.Snapshot().Job(id).State, tc.Snapshot().Job(outside).State; a != job.Running || b != job.Running {
			t.Errorf("%s: the urgent job is %v, the one outside %v", mode, a, b)
		}
	}
}

func TestReservation_FlexJobsPreferReservedNodes(t *testing.T) {
	for _, fields := range []string{"Flags=FLEX", "Flags=FLEX CoreCnt=4", "Flags=ANY_NODES"} {
		tc := newTwoNodeCluster(t, "")
		tc.reserve("r", "Nodes=n2 "+fields)
		tc.sbatch("time=5 gres=gpu:1 nodelist=n1") // GPU packing alone would choose this node
		for _, want := range []string{"n2", "n1"} {
			if j := tc.sbatch("time=5 reservation=r gres=gpu:3"); j.Alloc.Nodes[0].Name != want {
				t.Errorf("%s: job %d runs on %s, want %s", fields, j.ID, j.Alloc.Nodes[0].Name, want)
			}
		}
	}
}

func TestReservation_MaintOverridesReservedCores(t *testing.T) {
	withAndWithoutGrid(t, "", func(t *testing.T, tc *testCluster) {
		tc.reserve("cores", "Nodes=n1 CoreCnt=4")
		tc.reserveAt(tc.Time, "work", "Nodes=n1 Flags=MAINT Duration=10")
		inCores := tc.sbatch("time=5 reservation=cores ntasks=4")
		outside := tc.sbatch("time=5 nodelist=n1 nodes=1 ntasks=5")
		if inCores.State != job.Pending {
			t.Error("a job started during the maintenance reservation")
		}
		tc.checkPlannedIn(outside.ID, 30)
		tc.requireRunningAfter(tc.sbatch("time=5 reservation=work ntasks=8").ID, 0)
		tc.requireRunningAfter(inCores.ID, 11)
	})
}

func TestReservation_ReasonForJobExceedingReservedCores(t *testing.T) {
	tc := newTwoNodeCluster(t, "")
	tc.reserve("r", "Nodes=n1 CoreCnt=2")
	id := tc.sbatch("time=5 reservation=r ntasks=3").ID
	reason := sched.Schedule(tc.feed.Update(tc.Snapshot()), tc.Time, tc.budget).Diagnoses[0].Reasons[0]
	if reason.Reason != job.ReasonReservation || !strings.Contains(reason.Detail, "more than reservation r") {
		t.Errorf("pending reason is %+v, want one that says the job exceeds reservation r", reason)
	}
	if _, err := tc.Reserve(t, "update", "r", "CoreCnt=4"); err != nil {
		t.Fatal(err)
	}
	tc.requireRunningAfter(id, 1)
}

func TestReservation_MaxStartDelayLendsNodes(t *testing.T) {
	const conf = "preempt = \"qos\"\npreempt_exempt_time = \"1h\""
	withAndWithoutGrid(t, conf, func(t *testing.T, tc *testCluster) {
		tc.reserve("r", "Nodes=ALL MaxStartDelay=2")
		for _, line := range []string{"", "signal=USR1@60", "signal=R:USR1@121"} {
			if j := tc.sbatch("time=20 " + line); j.State != job.Pending {
				t.Errorf("%q: job started on reserved nodes", line)
			}
		}
		const borrower = "time=10 nodes=2 exclusive signal=R:USR1@90"
		tc.requireRunningAfter(tc.sbatch(borrower).ID, 0)
		tc.sbatch(borrower) // ahead in the queue
		id := tc.enqueue("time=15 reservation=r")
		if list := sched.Schedule(tc.feed.Update(tc.Snapshot()), tc.Time, tc.budget).Preempt; len(list) != 1 || list[0].Grace != 90 {
			t.Errorf("preempted %+v, want one job with a grace time of 90 s", list)
		}
		tc.requireRunningAfter(id, 2)
	})
}

func TestReservation_HetJobReclaimsLentNodes(t *testing.T) {
	withAndWithoutGrid(t, `preempt = "qos"`, func(t *testing.T, tc *testCluster) {
		tc.reserve("r", "Nodes=ALL MaxStartDelay=2")
		tc.requireRunningAfter(tc.sbatch("time=10 nodes=2 exclusive signal=R:USR1@30").ID, 0)
		tc.submit(splitOptions("time=15 reservation=r"), splitOptions("time=15 reservation=r"))
		tc.requireRunningAfter(2, 2)
	})
}

func TestReservation_ReplacePrefersUnpromisedNodes(t *testing.T) {
	tc := newSimulation(t, scenario{}, 4, 0).testCluster
	tc.onPlan = nil
	tc.reserve("r", "NodeCnt=1 Flags=REPLACE")
	tc.sbatch("time=10 nodelist=n3")
	tc.sbatch("time=10 nodelist=n[2-3] exclusive")
	tc.sbatch("time=10 reservation=r")
	if next, ok := reservation.ReplaceNodes(tc.Snapshot(), tc.Time, tc.Snapshot().Reservation("r")); !ok || next.NodeList != "n4" {
		t.Errorf("replenished reservation is %+v, want node n4", next)
	}
}

func TestReservation_PromisedNodeReplacesOnlyLostNode(t *testing.T) {
	for _, c := range []struct {
		until, want string
		lost        bool
	}{{"time=10", "n1", false}, {"time=10", "n2", true}, {"time=60", "n2", false}} {
		tc := newSimulation(t, scenario{}, 4, 0).testCluster
		tc.onPlan = nil
		tc.reserve("r", "NodeCnt=1 Flags=REPLACE")
		tc.sbatch("nodelist=n3 " + c.until)
		tc.sbatch("time=10 nodelist=n[2-4] exclusive")
		tc.sbatch("time=10 reservation=r")
		if c.lost {
			tc.MustApply(t, &state.UpdateNodes{Names: []string{"n1"}, State: "DRAIN", Reason: new("fan")})
		}
		r := tc.Snapshot().Reservation("r")
		if next, ok := reservation.ReplaceNodes(tc.Snapshot(), tc.Time, r); ok {
			r = next
		}
		if r.NodeList != c.want {
			t.Errorf("%+v: reservation has nodes %s", c, r.NodeList)
		}
	}
}

func TestReservation_JobsGoFirstUnlessPreemptible(t *testing.T) {
	for policy, want := range map[string]job.State{"": job.Running, `order = "balanced"`: job.Running, `preempt = "partition_prio"`: job.Pending} {
		tc := newTwoNodeCluster(t, policy+"\n[[partition]]\nname = \"upper\"\npriority_tier = 2")
		tc.reserve("r", "Nodes=n1")
		tc.enqueue("time=5 licenses=a:2 partition=upper")
		if j := tc.sbatch("time=5 licenses=a:2 reservation=r"); j.State != want {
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
			tc := newTwoNodeCluster(t, order)
			tc.reserve("r", "Nodes=n1 Flags=MAGNETIC")
			for _, line := range c.lines {
				tc.enqueue("time=5 " + line)
			}
			tc.runCycle(true)
			tc.runCycle(false)
			var running []job.ID
			for j := range tc.Snapshot().AllocatedJobs() {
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
	tc := newTwoNodeCluster(t, "")
	tc.reserveAt(tc.Time+60_000, "r", "Nodes=n1 Flags=MAGNETIC Duration=60")
	tc.sbatch("time=10 exclusive")
	tc.requireRunningAfter(tc.sbatch("time=20 licenses=a:2").ID, 2)
}

func TestReservation_MaintTakesReservedCoresAsLastResort(t *testing.T) {
	for _, first := range []string{"Nodes=n1", "Nodes=n1 CoreCnt=8"} {
		tc := newTwoNodeCluster(t, "")
		tc.reserve("first", first)
		tc.reserve("anywhere", "CoreCnt=1 Flags=MAINT")
		if nodes := tc.Snapshot().Reservation("anywhere").Nodes; nodes[0] != tc.Snapshot().NodeByName("n2").ID {
			t.Errorf("%s: reserved cores were chosen although others are free", first)
		}
		tc.reserve("work", "Nodes=n1 CoreCnt=4 Flags=MAINT")
		tc.requireRunningAfter(tc.sbatch("time=5 reservation=work ntasks=4").ID, 0)
		tc.requireRunningAfter(tc.sbatch("time=5 reservation=first ntasks=4").ID, 0)
	}
}

func TestReservation_SkipsCoresUsedByOverlappingReservation(t *testing.T) {
	tc := newTwoNodeCluster(t, "")
	tc.reserve("first", "Nodes=n[1-2] CoreCnt=16")
	tc.reserve("second", "Nodes=n1 CoreCnt=8 Flags=OVERLAP")
	tc.requireRunningAfter(tc.sbatch("time=5 reservation=second ntasks=8").ID, 0)
	tc.requireRunningAfter(tc.sbatch("time=5 reservation=first").ID, 0)
}

func TestReservation_PrefersFreeNodes(t *testing.T) {
	for _, size := range []string{"NodeCnt=1", "CoreCnt=1"} {
		for _, c := range [][2]string{{"", "Flags=MAINT"}, {"", "Flags=OVERLAP"}, {"Flags=MAINT", ""}, {"job", "Flags=IGNORE_JOBS"}} {
			tc := newTwoNodeCluster(t, "")
			if c[0] == "job" {
				tc.sbatch("time=5 exclusive")
			} else {
				tc.reserve("first", "Nodes=n1 "+c[0])
			}
			tc.reserve("r", size+" "+c[1])
			if tc.Snapshot().Reservation("r").Nodes[0] != tc.Snapshot().NodeByName("n2").ID {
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
		tc := newTwoNodeCluster(t, "")
		tc.reserve("first", c.first)
		tc.reserve("second", c.second)
		tc.requireRunningAfter(tc.sbatch("time=5 nodelist=n1").ID, 0)
		if _, err := tc.Reserve(t, "update", "second", strings.Fields(c.update)...); (err == nil) != c.ok {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestReservation_LaterOccurrencesConflict(t *testing.T) {
	for _, resource := range []string{"Nodes=n1", "Licenses=a:2"} {
		for hours, ok := range map[job.Time]bool{49: false, 50: true} {
			tc := newTwoNodeCluster(t, "")
			tc.reserveAt(tc.Time+hours*3600_000, "once", resource+" Duration=30")
			_, err := tc.Reserve(t, "create", "daily", resource, "Flags=DAILY", "Users=root", "Duration=30", fmt.Sprint("StartTime=", tc.Time/1000+3600))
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
		tc := newTwoNodeCluster(t, featureNodesConfig)
		tc.reserve("r", c.fields)
		r := tc.Snapshot().Reservation("r")
		tc.MustApply(t, &state.UpdateNodes{Names: []string{"y1"}, State: "DRAIN", Reason: new("fan")})
		next, changed := reservation.ReplaceNodes(tc.Snapshot(), tc.Time, r)
		if !changed {
			next = r
		}
		if r.NodeList != c.nodes || next.NodeList != c.withoutY1 {
			t.Errorf("%+v: reservation has %s, and %s after draining y1", c, r.NodeList, next.NodeList)
		}
	}
}

func TestReservation_ShrinkKeepsBusyNodes(t *testing.T) {
	tc := newTwoNodeCluster(t, "")
	tc.reserve("r", "NodeCnt=2")
	tc.sbatch("time=5 reservation=r nodelist=n2")
	if _, err := tc.Reserve(t, "update", "r", "NodeCnt=1"); err != nil || tc.Snapshot().Reservation("r").NodeList != "n2" {
		t.Errorf("reservation has nodes %s, want n2 (error: %v)", tc.Snapshot().Reservation("r").NodeList, err)
	}
}

func TestReservation_JobStartsInAnyListed(t *testing.T) {
	withAndWithoutGrid(t, "", func(t *testing.T, tc *testCluster) {
		tc.reserve("a", "Nodes=n1")
		tc.reserve("b", "Nodes=n2")
		const line = "exclusive reservation=a,b time="
		first := tc.sbatch(line + "20")
		second := tc.sbatch(line + "2")
		third := tc.sbatch(line + "60")
		if got := first.Alloc.Reservation + tc.requireRunningAfter(second.ID, 0).Alloc.Reservation + tc.requireRunningAfter(third.ID, 3).Alloc.Reservation; got != "abb" {
			t.Errorf("jobs ran in reservations %s, want abb", got)
		}
	})
}

func TestReservation_RejectsFeatureCountsWithCoreCnt(t *testing.T) {
	tc := newTwoNodeCluster(t, featureNodesConfig)
	_, err := tc.Reserve(t, "create", "r", "CoreCnt=2", "Features=[x*1&y*1]", "Users=root", "Duration=5", fmt.Sprint("StartTime=", tc.Time/1000))
	if err == nil || !strings.Contains(err.Error(), "feature") {
		t.Errorf("got %v, want an error about features", err)
	}
}
