package property

import (
	"strings"
	"testing"

	"muster/job"
	"muster/sched"
	"muster/state"
)

// enforceLimit enables limit enforcement and runs "sacctmgr modify" with the given arguments. From
// then on alice submits all jobs, in account phys (a child of science) unless they request bio.
func (tc *testCluster) enforceLimit(modify string) {
	tc.t.Helper()
	cluster := *tc.Snapshot().Cluster()
	cluster.Policy.Enforce = []string{"limits"}
	tc.singleUser = true
	tc.commit(&state.Configure{Cluster: cluster})
	for _, line := range []string{"add account science bio", "add account phys parent=science", "add user alice account=phys",
		"add user alice account=bio", "modify " + modify} {
		if _, err := tc.Sacctmgr(tc.t, 0, line); err != nil {
			tc.t.Fatalf("%s: %v", line, err)
		}
	}
}

// A 4-CPU job runs for 30 minutes under a limit of 7 CPUs.
func TestLimits_BackfillAroundBlockedJob(t *testing.T) {
	for _, c := range []struct {
		ahead, behind string
		want          job.State
	}{
		{"ntasks=6", "ntasks=2 time=60", job.Pending},
		{"ntasks=6", "ntasks=2", job.Pending},
		{"ntasks=6 partition=main,short", "ntasks=2 time=60", job.Pending},
		{"ntasks=6", "ntasks=2 time=20", job.Running},
		{"ntasks=6", "ntasks=1 time=60", job.Running},
		{"ntasks=6", "ntasks=12 account=bio", job.Running},
		{"ntasks=8", "ntasks=3", job.Running},
		{"ntasks=6 exclusive", "ntasks=3", job.Running},
		{"ntasks=6 hold", "ntasks=3", job.Running},
		{"ntasks=6 partition=short time=40", "ntasks=3", job.Running},
	} {
		for _, quick := range []bool{false, true} {
			tc := newTwoNodeCluster(t, "")
			tc.enforceLimit("account phys set grptres=cpu=7")
			tc.sbatch("ntasks=4 time=30")
			tc.enqueue(c.ahead)
			id := tc.enqueue(c.behind)
			tc.runCycle(quick)
			if tc.Snapshot().Job(id).State != c.want {
				t.Errorf("%s behind %s, quick %t: job is not %v", c.behind, c.ahead, quick, c.want)
			}
		}
	}
}

func TestLimits_ReasonNamesLimitAndJobAhead(t *testing.T) {
	for limit, want := range map[string]job.Reason{
		"grptres=cpu=7":          job.ReasonAssocGrpCpuLimit,
		"grptresrunmins=cpu=400": job.ReasonAssocGrpCPURunMinutesLimit,
	} {
		tc := newTwoNodeCluster(t, "")
		tc.enforceLimit("account phys set " + limit)
		tc.sbatch("ntasks=4 time=30")
		tc.enqueue("ntasks=6 time=60")
		if reason := tc.explain("ntasks=2 time=60").Reasons[0]; reason.Reason != want || !strings.Contains(reason.Detail, "delay job 2") {
			t.Errorf("%s: %+v", limit, reason)
		}
	}
}

// Jobs of the large job's account keep filling its limit, and jobs of another account keep filling
// the nodes. The large job must still start when promised.
func TestLimits_AlternatingLimitAndNodesDoNotStarveJob(t *testing.T) {
	for i := range 4 {
		tc := newTwoNodeCluster(t, "")
		tc.enforceLimit("account phys set " + []string{"grptres=cpu=16", "grpjobs=2"}[i/2])
		tc.runToLimit = true
		tc.budget.GridNodes = i % 2
		tc.sbatch("account=bio time=30")
		large := tc.sbatch("ntasks=16 time=10").ID
		tc.enqueue("account=bio time=40 array=1-100%2")
		if j := tc.sbatch("time=5"); j.State != job.Running {
			t.Errorf("a job that would end before the promised start is %v, want it running", j.State)
		}
		tc.enqueue("time=7 array=1-100%3")
		for range 32 {
			tc.advanceMinute()
		}
		if j := tc.Snapshot().Job(large); j.State != job.Running {
			t.Errorf("the large job is %v after its promised start, want it running", j.State)
		}
	}
}

func TestLimits_HetJobComponentsCountTogether(t *testing.T) {
	tc := newTwoNodeCluster(t, "")
	tc.enforceLimit("account phys set grptres=cpu=7")
	tc.submit(splitOptions("ntasks=4"), splitOptions("ntasks=4"))
	tc.runCycle(false)
	if tc.Snapshot().Job(1).State != job.Pending {
		t.Error("a heterogeneous job with 8 CPUs started under a limit of 7")
	}
}

func TestLimits_ShrinkNodeRangeOfPreemptor(t *testing.T) {
	for _, conf := range []string{`preempt_mode = "CANCEL"`, `preempt_mode = "SUSPEND"`, `preempt_exempt_time = "2m"`} {
		withAndWithoutGrid(t, conf+"\npreempt = \"partition_prio\""+urgentPartition, func(t *testing.T, tc *testCluster) {
			tc.enforceLimit("account phys set grptres=node=1")
			tc.sbatch("time=50 ntasks=16 account=bio")
			id := tc.sbatch("time=9 nodes=1-2 partition=urgent").ID
			tc.requireRunningAfter(id, 5)
		})
	}
}

func TestLimits_GPULimitShrinksNodeRange(t *testing.T) {
	tc := newTwoNodeCluster(t, "")
	tc.enforceLimit("account phys set grptres=gres/gpu=3")
	tc.requireRunningAfter(tc.sbatch("nodes=1-2 ntasks=2 gres=gpu:2").ID, 0)
}

// A limit on TRES minutes does not shrink a node range, so the first job stays pending although
// nothing is running.
func TestLimits_JobBlockedByOwnPlacementDoesNotBlockOthers(t *testing.T) {
	tc := newTwoNodeCluster(t, "")
	tc.enforceLimit("account phys set grptresrunmins=cpu=100")
	tc.enqueue("nodes=1-2 exclusive time=10")
	tc.requireRunningAfter(tc.sbatch("time=50").ID, 0)
}

// Small jobs consume all the usage that decay frees under a limit. The scheduler lets it
// accumulate for a larger job, unless that job would need nearly the whole limit. Other accounts
// are never delayed.
func TestLimits_DecayedUsageAccumulatesForLargeJob(t *testing.T) {
	for _, limit := range []string{"grptresmins=cpu=40", "grpwall=40"} {
		for large, saves := range map[string]bool{"time=15": true, "time=39": false} {
			tc := newTwoNodeCluster(t, "[priority]\nhalf_life = \"30m\"")
			tc.enforceLimit("account phys set " + limit)
			cluster := *tc.Snapshot().Cluster()
			cluster.Policy.Enforce = []string{"safe"}
			tc.commit(&state.Configure{Cluster: cluster})
			var id job.ID
			starts := 0
			for i := range 70 {
				if i == 35 {
					id = tc.submitf("%s", large)
					tc.onPlan = func(p *sched.Plan) { starts += len(p.Starts) }
				}
				for tc.Snapshot().PendingCount() < 3 {
					tc.submitf("time=1")
				}
				tc.commit(&state.DecayUsage{})
				tc.advanceMinute()
				if i == 40 {
					tc.requireRunningAfter(tc.submitf("time=5 account=bio"), 1)
				}
			}
			if ran := tc.Snapshot().Job(id).State != job.Pending; ran != saves || !saves && starts < 20 {
				t.Errorf("%s, %s: large job started = %t; %d jobs started in total", limit, large, ran, starts)
			}
		}
	}
}

// Eight jobs wait for the two busy nodes, followed by a long job of another account.
func TestLimits_PromisesStayWithinLimit(t *testing.T) {
	for _, limit := range []string{"user alice set maxjobs=2", "account science set grptres=cpu=9", "account phys set grptres=gres/gpu=2"} {
		for line, jobs := range map[string]int{"ntasks=4 time=10": 8, "ntasks=4 time=10 array=1-8": 1} {
			withAndWithoutGrid(t, "", func(t *testing.T, tc *testCluster) {
				tc.enforceLimit(limit)
				tc.sbatch("account=bio ntasks=16 time=30")
				for range jobs {
					tc.enqueue(line + " gres=gpu:1")
				}
				other := tc.sbatch("account=bio ntasks=8 time=60").ID
				tc.checkPlannedIn(other, 30)
				if got, want := tc.Snapshot().PromiseCount(), min(jobs, 2)+1; got != want {
					t.Errorf("%s, %s: %d promises, want %d", limit, line, got, want)
				}
			})
		}
	}
}

func TestLimits_SequentialJobsAllGetPromises(t *testing.T) {
	withAndWithoutGrid(t, "", func(t *testing.T, tc *testCluster) {
		tc.enforceLimit("user alice set maxjobs=1")
		tc.sbatch("account=bio ntasks=16 time=30")
		for i := range job.Time(3) {
			tc.checkPlannedIn(tc.sbatch("ntasks=16 time=10").ID, 30+10*i)
		}
	})
}
