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
func (s *testCluster) enforceLimit(modify string) {
	s.t.Helper()
	cluster := *s.Snapshot().Cluster()
	cluster.Policy.Enforce = []string{"limits"}
	s.singleUser = true
	s.commit(&state.Configure{Cluster: cluster})
	for _, line := range []string{"add account science bio", "add account phys parent=science", "add user alice account=phys",
		"add user alice account=bio", "modify " + modify} {
		if _, err := s.Sacctmgr(s.t, 0, line); err != nil {
			s.t.Fatalf("%s: %v", line, err)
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
			s := newTwoNodeCluster(t, "")
			s.enforceLimit("account phys set grptres=cpu=7")
			s.sbatch("ntasks=4 time=30")
			s.enqueue(c.ahead)
			id := s.enqueue(c.behind)
			s.runCycle(quick)
			if s.Snapshot().Job(id).State != c.want {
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
		s := newTwoNodeCluster(t, "")
		s.enforceLimit("account phys set " + limit)
		s.sbatch("ntasks=4 time=30")
		s.enqueue("ntasks=6 time=60")
		if reason := s.explain("ntasks=2 time=60").Reasons[0]; reason.Reason != want || !strings.Contains(reason.Detail, "delay job 2") {
			t.Errorf("%s: %+v", limit, reason)
		}
	}
}

// Jobs of the large job's account keep filling its limit, and jobs of another account keep filling
// the nodes. The large job must still start when promised.
func TestLimits_AlternatingLimitAndNodesDoNotStarveJob(t *testing.T) {
	for i := range 4 {
		s := newTwoNodeCluster(t, "")
		s.enforceLimit("account phys set " + []string{"grptres=cpu=16", "grpjobs=2"}[i/2])
		s.runToLimit = true
		s.budget.GridNodes = i % 2
		s.sbatch("account=bio time=30")
		large := s.sbatch("ntasks=16 time=10").ID
		s.enqueue("account=bio time=40 array=1-100%2")
		if j := s.sbatch("time=5"); j.State != job.Running {
			t.Errorf("a job that would end before the promised start is %v, want it running", j.State)
		}
		s.enqueue("time=7 array=1-100%3")
		for range 32 {
			s.advanceMinute()
		}
		if j := s.Snapshot().Job(large); j.State != job.Running {
			t.Errorf("the large job is %v after its promised start, want it running", j.State)
		}
	}
}

func TestLimits_HetJobComponentsCountTogether(t *testing.T) {
	s := newTwoNodeCluster(t, "")
	s.enforceLimit("account phys set grptres=cpu=7")
	s.submit(splitOptions("ntasks=4"), splitOptions("ntasks=4"))
	s.runCycle(false)
	if s.Snapshot().Job(1).State != job.Pending {
		t.Error("a heterogeneous job with 8 CPUs started under a limit of 7")
	}
}

func TestLimits_ShrinkNodeRangeOfPreemptor(t *testing.T) {
	for _, conf := range []string{`preempt_mode = "CANCEL"`, `preempt_mode = "SUSPEND"`, `preempt_exempt_time = "2m"`} {
		withAndWithoutGrid(t, conf+"\npreempt = \"partition_prio\""+urgentPartition, func(t *testing.T, s *testCluster) {
			s.enforceLimit("account phys set grptres=node=1")
			s.sbatch("time=50 ntasks=16 account=bio")
			id := s.sbatch("time=9 nodes=1-2 partition=urgent").ID
			s.requireRunningAfter(id, 5)
		})
	}
}

func TestLimits_GPULimitShrinksNodeRange(t *testing.T) {
	s := newTwoNodeCluster(t, "")
	s.enforceLimit("account phys set grptres=gres/gpu=3")
	s.requireRunningAfter(s.sbatch("nodes=1-2 ntasks=2 gres=gpu:2").ID, 0)
}

// A limit on TRES minutes does not shrink a node range, so the first job stays pending although
// nothing is running.
func TestLimits_JobBlockedByOwnPlacementDoesNotBlockOthers(t *testing.T) {
	s := newTwoNodeCluster(t, "")
	s.enforceLimit("account phys set grptresrunmins=cpu=100")
	s.enqueue("nodes=1-2 exclusive time=10")
	s.requireRunningAfter(s.sbatch("time=50").ID, 0)
}

// Small jobs consume all the usage that decay frees under a limit. The scheduler lets it
// accumulate for a larger job, unless that job would need nearly the whole limit. Other accounts
// are never delayed.
func TestLimits_DecayedUsageAccumulatesForLargeJob(t *testing.T) {
	for _, limit := range []string{"grptresmins=cpu=40", "grpwall=40"} {
		for large, saves := range map[string]bool{"time=15": true, "time=39": false} {
			s := newTwoNodeCluster(t, "[priority]\nhalf_life = \"30m\"")
			s.enforceLimit("account phys set " + limit)
			cluster := *s.Snapshot().Cluster()
			cluster.Policy.Enforce = []string{"safe"}
			s.commit(&state.Configure{Cluster: cluster})
			var id job.ID
			starts := 0
			for i := range 70 {
				if i == 35 {
					id = s.submitf("%s", large)
					s.onPlan = func(p *sched.Plan) { starts += len(p.Starts) }
				}
				for s.Snapshot().PendingCount() < 3 {
					s.submitf("time=1")
				}
				s.commit(&state.DecayUsage{})
				s.advanceMinute()
				if i == 40 {
					s.requireRunningAfter(s.submitf("time=5 account=bio"), 1)
				}
			}
			if ran := s.Snapshot().Job(id).State != job.Pending; ran != saves || !saves && starts < 20 {
				t.Errorf("%s, %s: large job started = %t; %d jobs started in total", limit, large, ran, starts)
			}
		}
	}
}

// Eight jobs wait for the two busy nodes, followed by a long job of another account.
func TestLimits_PromisesStayWithinLimit(t *testing.T) {
	for _, limit := range []string{"user alice set maxjobs=2", "account science set grptres=cpu=9", "account phys set grptres=gres/gpu=2"} {
		for line, jobs := range map[string]int{"ntasks=4 time=10": 8, "ntasks=4 time=10 array=1-8": 1} {
			withAndWithoutGrid(t, "", func(t *testing.T, s *testCluster) {
				s.enforceLimit(limit)
				s.sbatch("account=bio ntasks=16 time=30")
				for range jobs {
					s.enqueue(line + " gres=gpu:1")
				}
				other := s.sbatch("account=bio ntasks=8 time=60").ID
				s.checkPlannedIn(other, 30)
				if got, want := s.Snapshot().PromiseCount(), min(jobs, 2)+1; got != want {
					t.Errorf("%s, %s: %d promises, want %d", limit, line, got, want)
				}
			})
		}
	}
}

func TestLimits_SequentialJobsAllGetPromises(t *testing.T) {
	withAndWithoutGrid(t, "", func(t *testing.T, s *testCluster) {
		s.enforceLimit("user alice set maxjobs=1")
		s.sbatch("account=bio ntasks=16 time=30")
		for i := range job.Time(3) {
			s.checkPlannedIn(s.sbatch("ntasks=16 time=10").ID, 30+10*i)
		}
	})
}
