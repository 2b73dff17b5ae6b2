package property

import (
	"strings"
	"testing"

	"muster/job"
	"muster/sched"
	"muster/state"
)

// limitBy enforces a limit. All jobs are alice's, in the account phys below science unless they name bio.
func (s *site) limitBy(modify string) {
	s.t.Helper()
	cluster := *s.Snapshot().Cluster()
	cluster.Policy.Enforce = []string{"limits"}
	s.oneUser = true
	s.commit(&state.Configure{Cluster: cluster})
	for _, line := range []string{"add account science bio", "add account phys parent=science", "add user alice account=phys",
		"add user alice account=bio", "modify " + modify} {
		if _, err := s.Sacctmgr(s.t, 0, line); err != nil {
			s.t.Fatalf("%s: %v", line, err)
		}
	}
}

// A job of four CPUs runs for half an hour under a limit of seven.
func TestWhoPassesAJobThatALimitHolds(t *testing.T) {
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
			s := newPair(t, "")
			s.limitBy("account phys set grptres=cpu=7")
			s.sbatch("ntasks=4 time=30")
			s.enqueue(c.ahead)
			id := s.enqueue(c.behind)
			s.plan(quick)
			if s.Snapshot().Job(id).State != c.want {
				t.Errorf("%s behind %s, quick %t: not %v", c.behind, c.ahead, quick, c.want)
			}
		}
	}
}

func TestAJobOutOfTurnNamesTheLimitAndWhoIsAhead(t *testing.T) {
	for limit, want := range map[string]job.Reason{
		"grptres=cpu=7":          job.ReasonAssocGrpCpuLimit,
		"grptresrunmins=cpu=400": job.ReasonAssocGrpCPURunMinutesLimit,
	} {
		s := newPair(t, "")
		s.limitBy("account phys set " + limit)
		s.sbatch("ntasks=4 time=30")
		s.enqueue("ntasks=6 time=60")
		if why := s.why("ntasks=2 time=60").Reasons[0]; why.Reason != want || !strings.Contains(why.Detail, "delay job 2") {
			t.Errorf("%s: %+v", limit, why)
		}
	}
}

// Jobs of its own account fill the limit, and those of another the nodes, each as soon as there is room.
func TestLimitAndNodesDoNotHoldAJobInTurns(t *testing.T) {
	for i := range 4 {
		s := newPair(t, "")
		s.limitBy("account phys set " + []string{"grptres=cpu=16", "grpjobs=2"}[i/2])
		s.toTheLimit = true
		s.budget.GridNodes = i % 2
		s.sbatch("account=bio time=30")
		large := s.sbatch("ntasks=16 time=10").ID
		s.enqueue("account=bio time=40 array=1-100%2")
		if j := s.sbatch("time=5"); j.State != job.Running {
			t.Errorf("a job that ends before the planned start is %v", j.State)
		}
		s.enqueue("time=7 array=1-100%3")
		for range 32 {
			s.minute()
		}
		if j := s.Snapshot().Job(large); j.State != job.Running {
			t.Errorf("after its planned start it is %v", j.State)
		}
	}
}

func TestComponentsCountTogetherAgainstALimit(t *testing.T) {
	s := newPair(t, "")
	s.limitBy("account phys set grptres=cpu=7")
	s.submit(optionsIn("ntasks=4"), optionsIn("ntasks=4"))
	s.plan(false)
	if s.Snapshot().Job(1).State != job.Pending {
		t.Error("eight CPUs are held under a limit of seven")
	}
}

func TestALimitCutsTheRangeOfAJobThatPreempts(t *testing.T) {
	for _, conf := range []string{`preempt_mode = "CANCEL"`, `preempt_mode = "SUSPEND"`, `preempt_exempt_time = "2m"`} {
		onBothSearches(t, conf+"\npreempt = \"partition_prio\""+urgent, func(t *testing.T, s *site) {
			s.limitBy("account phys set grptres=node=1")
			s.sbatch("time=50 ntasks=16 account=bio")
			id := s.sbatch("time=9 nodes=1-2 partition=urgent").ID
			s.runsAfter(id, 5)
		})
	}
}

func TestALimitOnGPUsCutsARangeOfNodes(t *testing.T) {
	s := newPair(t, "")
	s.limitBy("account phys set grptres=gres/gpu=3")
	s.runsAfter(s.sbatch("nodes=1-2 ntasks=2 gres=gpu:2").ID, 0)
}

// Limits on minutes cut no range, so the first job waits though nothing runs.
func TestAJobThatItsPlaceHoldsKeepsNoTurn(t *testing.T) {
	s := newPair(t, "")
	s.limitBy("account phys set grptresrunmins=cpu=100")
	s.enqueue("nodes=1-2 exclusive time=10")
	s.runsAfter(s.sbatch("time=50").ID, 0)
}

// Small jobs use all that decay gives back of a budget. It is saved up for a larger one, but not for one that would
// need nearly all of it; other accounts never wait.
func TestABudgetIsSavedUp(t *testing.T) {
	for _, limit := range []string{"grptresmins=cpu=40", "grpwall=40"} {
		for large, saves := range map[string]bool{"time=15": true, "time=39": false} {
			s := newPair(t, "[priority]\nhalf_life = \"30m\"")
			s.limitBy("account phys set " + limit)
			cluster := *s.Snapshot().Cluster()
			cluster.Policy.Enforce = []string{"safe"}
			s.commit(&state.Configure{Cluster: cluster})
			var id job.ID
			starts := 0
			for i := range 70 {
				if i == 35 {
					id = s.add("%s", large)
					s.watch = func(p *sched.Plan) { starts += len(p.Starts) }
				}
				for s.Snapshot().PendingCount() < 3 {
					s.add("time=1")
				}
				s.commit(&state.DecayUsage{})
				s.minute()
				if i == 40 {
					s.runsAfter(s.add("time=5 account=bio"), 1)
				}
			}
			if ran := s.Snapshot().Job(id).State != job.Pending; ran != saves || !saves && starts < 20 {
				t.Errorf("%s, %s: it has run: %t; %d jobs have started", limit, large, ran, starts)
			}
		}
	}
}

// Eight jobs wait for both nodes, and a long one of another account behind them.
func TestPlannedStartsKeepWithinTheirLimit(t *testing.T) {
	for _, limit := range []string{"user alice set maxjobs=2", "account science set grptres=cpu=9", "account phys set grptres=gres/gpu=2"} {
		for line, jobs := range map[string]int{"ntasks=4 time=10": 8, "ntasks=4 time=10 array=1-8": 1} {
			onBothSearches(t, "", func(t *testing.T, s *site) {
				s.limitBy(limit)
				s.sbatch("account=bio ntasks=16 time=30")
				for range jobs {
					s.enqueue(line + " gres=gpu:1")
				}
				other := s.sbatch("account=bio ntasks=8 time=60").ID
				s.plannedIn(other, 30)
				if got, want := s.Snapshot().PromiseCount(), min(jobs, 2)+1; got != want {
					t.Errorf("%s, %s: %d promises, want %d", limit, line, got, want)
				}
			})
		}
	}
}

func TestJobsThatFollowEachOtherAreAllPlannedUnderALimit(t *testing.T) {
	onBothSearches(t, "", func(t *testing.T, s *site) {
		s.limitBy("user alice set maxjobs=1")
		s.sbatch("account=bio ntasks=16 time=30")
		for i := range job.Time(3) {
			s.plannedIn(s.sbatch("ntasks=16 time=10").ID, 30+10*i)
		}
	})
}
