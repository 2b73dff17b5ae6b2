package property

import (
	"fmt"
	"testing"

	"muster/job"
	"muster/state"
)

func TestPriority_QOSTierTakesPrecedence(t *testing.T) {
	for _, order := range []string{"slurm", "balanced"} {
		for _, tier := range []bool{false, true} {
			tc := newTwoNodeCluster(t, fmt.Sprintf("order = %q\n[priority]\njob_size = 1000\nqos_tier = %t", order, tier))
			if _, err := tc.Sacctmgr(t, 0, "add qos high priority=10"); err != nil {
				t.Fatal(err)
			}
			tc.enqueue("time=5 nodes=2 exclusive")
			if j := tc.sbatch("time=5 qos=high"); (j.State == job.Running) != tier {
				t.Errorf("order %s, qos_tier %t: the small job of the higher QOS is %v", order, tier, j.State)
			}
		}
	}
}

func TestPriority_JobSizeCountsNodesAndCPUs(t *testing.T) {
	tc := newTwoNodeCluster(t, "[priority]\njob_size = 1000")
	for line, want := range map[string]uint32{"nodes=1 ntasks=4": 375, "nodes=2 ntasks=4": 625, "nodes=2 ntasks=16": 1000} {
		id := tc.enqueue(line)
		if got := tc.Snapshot().Job(id).Priority; got != want {
			t.Errorf("%s: priority %d, want %d", line, got, want)
		}
	}
}

func TestPriority_IsPerPartition(t *testing.T) {
	for _, order := range []string{"slurm", "balanced"} {
		tc := newTwoNodeCluster(t, fmt.Sprintf("order = %q\n[priority]\npartition = 3000\n", order)+
			"[[partition]]\nname = \"favoured\"\nnodes = \"n1\"\npriority_job_factor = 3")
		tc.sbatch("time=60 nodelist=n1 exclusive")
		var ids []job.ID
		for _, in := range []string{"main", "favoured,main", "main", "main,favoured", "main"} {
			ids = append(ids, tc.enqueue("time=1 exclusive partition="+in))
		}
		for range 2 * len(ids) {
			tc.advanceMinute()
		}
		for i, id := range ids[1:] {
			if tc.Snapshot().Job(id).Times.Start <= tc.Snapshot().Job(ids[i]).Times.Start {
				t.Errorf("order %s: job %d did not start after job %d", order, id, ids[i])
			}
		}
	}
}

func TestPriority_ChangeReordersPromisedJobs(t *testing.T) {
	for _, order := range []string{"slurm", "balanced"} {
		for _, more := range []string{"", "array=1-2", "partition=main,short"} {
			t.Run(order+" "+more, func(t *testing.T) {
				withAndWithoutGrid(t, fmt.Sprintf("order = %q", order), func(t *testing.T, tc *testCluster) {
					const line = "time=2 nodelist=n1 exclusive "
					tc.sbatch(line)
					a := tc.sbatch(line).ID
					b := tc.sbatch(line).ID
					c := tc.sbatch(line + more).ID
					tc.commit(&state.Reprioritize{List: []state.JobPriority{{Job: c, Priority: 30}, {Job: b, Priority: 20}}})
					for range 15 {
						tc.advanceMinute()
					}
					if tc.Snapshot().Job(c).Array.JobID != 0 {
						c++ // the first task, the only one with a promise
					}
					start := func(id job.ID) job.Time { return tc.Snapshot().Job(id).Times.Start }
					if start(c) == 0 || start(c) >= start(b) || start(b) >= start(a) {
						t.Errorf("start times by descending priority are %d, %d, %d; want them ascending", start(c), start(b), start(a))
					}
				})
			})
		}
	}
}

func TestPriority_RaisedQOSTierOvertakes(t *testing.T) {
	tc := newTwoNodeCluster(t, "[priority]\nqos_tier = true")
	high := "high"
	if _, err := tc.Sacctmgr(t, 0, "add qos high priority=10"); err != nil {
		t.Fatal(err)
	}
	const line = "time=5 nodes=2 exclusive"
	tc.sbatch(line)
	first := tc.sbatch(line).ID
	second := tc.sbatch(line).ID
	tc.commit(&state.Update{Target: state.Target{Job: second}, QOS: &high})
	tc.runCycle(false)
	if a, b := tc.Snapshot().PromiseFor(first).Start, tc.Snapshot().PromiseFor(second).Start; b >= a {
		t.Errorf("higher-tier job is promised %d, want it before the lower-tier job's %d", b, a)
	}
}

func TestPriority_FreedLicensesGoToHigherQOSTier(t *testing.T) {
	withAndWithoutGrid(t, "[priority]\nqos_tier = true", func(t *testing.T, tc *testCluster) {
		if _, err := tc.Sacctmgr(t, 0, "add qos high priority=10"); err != nil {
			t.Fatal(err)
		}
		running := []*job.Job{tc.sbatch("time=5 nodelist=n1 exclusive"), tc.sbatch("time=30 nodelist=n2 exclusive licenses=a:2")}
		long := tc.sbatch("time=60 qos=high nodelist=n2 exclusive licenses=b:2").ID
		tc.sbatch("time=10 qos=high exclusive licenses=a:2|b:2") // promised license b in five minutes
		tc.enqueue("time=1 nodelist=n2")
		for _, j := range running {
			tc.commit(&state.AttemptReport{Job: j.ID, Attempt: j.Attempt.Number, Node: j.Alloc.Nodes[0].Name, Ended: true, Released: true, At: tc.Time})
		}
		tc.runCycle(false)
		if tc.Snapshot().Job(long).State != job.Running {
			t.Error("the higher-tier job is pending although the job behind it switched to other licenses")
		}
	})
}

func TestPriority_TRESFactorIsPerPartition(t *testing.T) {
	for _, in := range []string{"main,short", "short,main"} {
		for nice, want := range map[int]job.State{0: job.Running, 1: job.Pending} {
			for rival, excluded := range map[string]string{"main": "n1", "short": "n2"} {
				tc := newTwoNodeCluster(t, "[priority]\ntres = [\"cpu=1001\"]")
				line := "time=5 ntasks=5 nodes=1 exclude=" + excluded + " partition="
				id := tc.enqueue(fmt.Sprintf("%s%s nice=%d", line, in, nice))
				tc.sbatch(line + rival)
				if got := tc.Snapshot().Job(id).State; got != want {
					t.Errorf("partitions %s, nice %d, competing with an equal job in %s: got %v, want %v", in, nice, rival, got, want)
				}
			}
		}
	}
}

func TestPriority_OneAssociationForAllPartitions(t *testing.T) {
	tc := newTwoNodeCluster(t, "[priority]\nassociation = 1000\n[[partition]]\nname = \"favoured\"\npriority_job_factor = 3")
	tc.enforceLimit("user alice set priority=1")
	if _, err := tc.Sacctmgr(t, 0, "add user alice account=phys partition=favoured priority=4"); err != nil {
		t.Fatal(err)
	}
	for in, want := range map[string]uint32{"main,favoured": 250, "favoured,main": 1000} {
		if j := tc.sbatch("partition=" + in); j.Priority != want || j.PriorityOffsets != nil {
			t.Errorf("partitions %s: priority %d with offsets %v, want %d with none", in, j.Priority, j.PriorityOffsets, want)
		}
	}
}
