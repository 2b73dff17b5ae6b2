package property

import (
	"fmt"
	"strings"
	"testing"

	"muster/job"
	"muster/sched"
	"muster/state"
)

// fewRacks have enough nodes for the grid.
const fewRacks = 8

// preview makes a complete plan and commits nothing.
func (s *site) preview() *sched.Plan {
	s.budget.Quick = false
	return s.feed.Update(s.Snapshot()).Plan(s.Time, s.budget)
}

// fillRacks gives each rack a job on all of its nodes. One of them ends every ten minutes.
func (s *site) fillRacks(line string) {
	for i := range fewRacks {
		s.add("%s nodelist=n[%d-%d] time=%d", line, i*rackNodes+1, (i+1)*rackNodes, 10*(i+1))
	}
	s.minute()
}

// The jobs ahead take all planned starts, or all steps, and leave the nodes to those behind the large one.
func TestAQueueForSomethingScarceStarvesNobodyElse(t *testing.T) {
	for _, scarce := range []string{"licenses=foo:20", "nodelist=n1 exclusive", "constraint=new nodes=18 exclusive", "nodes=100 gres=gpu:8"} {
		for _, c := range []struct {
			order, limit string
			steps        int
		}{{"slurm", "time=900", 0}, {"slurm", "time=900", 300}, {"balanced", "time=900", 0}, {"slurm", "", 0}} {
			s := newLarge(t, fewRacks, "", fmt.Sprintf("order = %q", c.order))
			s.budget.Planned = 20
			s.budget.Steps = c.steps
			s.add("nodelist=n[19-144] ntasks-per-node=60 %s", c.limit)
			s.add("%s array=1-5000 %s", scarce, c.limit)
			large := s.add("nodes=126 exclude=n[1-18] ntasks-per-node=120 %s", c.limit)
			small := s.add("nodelist=n144 cpus-per-task=30 %s", strings.Replace(c.limit, "900", "2000", 1))
			s.minute()
			s.minute()
			if s.Snapshot().Job(small).State != job.Pending {
				t.Errorf("%s, %+v: a small job delays the large one", scarce, c)
			}
			if c.order == "slurm" && s.Snapshot().PromiseFor(large) != nil {
				t.Errorf("%s, %+v: it was promised what tasks ahead of it may need", scarce, c)
			}
		}
	}
}

func TestAJobThatWantsRacksForItselfHasAPromise(t *testing.T) {
	s := newLarge(t, fewRacks, "racks", "")
	s.overtaking = false
	s.fillRacks("ntasks-per-node=64")
	apart := s.add("nodes=2 exclusive=topo time=30")
	s.add("nodes=18 exclusive time=60")
	s.minute()
	if s.Snapshot().PromiseFor(apart) == nil {
		t.Error("it has none")
	}
	beside := s.add("nodelist=n18 time=20")
	s.plan(true)
	s.runsAfter(apart, 9)
	if s.Snapshot().Job(beside).State != job.Pending {
		t.Error("another job has started in its rack")
	}
}

func TestBlockSizesHoldWithoutANodeCount(t *testing.T) {
	for line, racks := range map[string]int{"gpus=144": 1, "ntasks=2304": 1, "ntasks=144 gpus-per-task=1": 1, "gpus=576": 4} {
		s := newLarge(t, fewRacks, "racks", "")
		for i := range fewRacks {
			s.add("nodelist=n%d exclusive time=3", i*rackNodes+1)
		}
		if got := byRack(s.runsAfter(s.add("%s time=60", line), 4).Alloc); len(got) != racks {
			t.Errorf("%s: nodes by rack %v, want %d racks", line, got, racks)
		}
	}
}

func TestALargeJobIsPlannedInFewLooksAtEachNode(t *testing.T) {
	for _, line := range []string{"gpus=1152", "nodes=144 gpus=1152", "ntasks=18432", "ntasks=1152 gpus-per-task=1", "gpus=1152 contiguous"} {
		s := newLarge(t, fewRacks, "", "")
		s.fillRacks("ntasks-per-node=64 gres=gpu:4")
		s.plannedIn(s.add("%s time=60", line), 80)
		if looks := s.preview().Steps / (fewRacks * rackNodes); looks > 25 {
			t.Errorf("%s: %d looks at each node", line, looks)
		}
	}
}

func TestReasonsTakeNoStepsFromPlannedStarts(t *testing.T) {
	s := newLarge(t, fewRacks, "", "")
	s.reserveAt(s.Time+3600_000, "r", "Nodes=ALL Duration=60 Flags=MAINT")
	s.budget.Steps = 5000
	s.overtaking = false
	for i := range 100 {
		s.add("time=%d", 100+i)
	}
	s.minute()
}

func TestEachComponentCountsAsAPlannedStart(t *testing.T) {
	s := newLarge(t, fewRacks, "", "")
	s.fillRacks("exclusive")
	s.budget.Planned = 10
	for range 10 {
		s.add("time=5 : time=5")
	}
	if n := len(s.preview().Promises); n != 10 {
		t.Errorf("%d promises, where there is room for 10", n)
	}
}

func TestReasonsNameWhatALargeJobLacks(t *testing.T) {
	for _, c := range []struct{ topology, line, want string }{
		{"", "gpus=1152", "needs 144 nodes"},
		{"", "nodes=144 exclusive", "136 are free"},
		{"racks", "nodes=18 exclusive", "block sizes"},
		{"racks", "nodes=36 segment=18 exclusive", "--segment"},
		{"racks", "nodes=2 exclusive=topo", "--exclusive=topo"},
		{"tree", "nodes=18 exclusive switches=1", "--switches"},
		{"tree", "nodes=40 switches=1", "--switches"},
		{"", "nodes=18 exclusive contiguous", "--contiguous"},
	} {
		s := newLarge(t, fewRacks, c.topology, "")
		for i := range fewRacks {
			s.add("nodelist=n%d exclusive time=30", i*rackNodes+1)
		}
		s.add("%s time=60", c.line)
		if why := s.preview().Diagnoses[0].Reasons[0]; why.Reason != job.ReasonResources || !strings.Contains(why.Detail, c.want) {
			t.Errorf("%s: %v, want %q in it", c.line, why, c.want)
		}
	}
}

// twoRackJobs are jobs that fit into two empty racks, by topology.
func twoRackJobs() map[string][]string {
	return map[string][]string{
		"": {"gpus=288 contiguous", "ntasks=4608 contiguous", "nodes=36 gpus=288", "nodes=18 exclusive time=60 : nodes=18 gpus=144"},
		"tree": {"ntasks=4608 switches=2", "gpus=288 switches=2", "nodes=36 gpus=288 switches=2", "nodes=30 ntasks=3840 switches=2",
			"nodes=20 exclusive=topo"},
		"racks": {"nodes=36 gpus=288", "nodes=30 ntasks=3840", "nodes=36 segment=18 gpus=288", "nodes=32 segment=8 ntasks=4096",
			"nodes=36 segment=9 ntasks=288 gpus-per-task=1", "nodes=36 segment=18 gres=gpu:8", "gpus=144", "nodes=20 exclusive=topo"},
	}
}

// All nodes of the other racks have room for some of the job.
func TestAJobFindsTheRacksThatAreEmpty(t *testing.T) {
	for topology, lines := range twoRackJobs() {
		for _, line := range lines {
			s := newLarge(t, fewRacks, topology, "")
			s.add("nodelist=n[1-108] ntasks-per-node=100 gres=gpu:7 time=600")
			s.add("%s time=60", line)
			if len(s.preview().Diagnoses) > 0 {
				t.Errorf("%s: %s waits", topology, line)
			}
		}
	}
}

func TestAJobPreemptsTheRacksThatItNeeds(t *testing.T) {
	for topology, lines := range twoRackJobs() {
		for _, line := range lines {
			s := newLarge(t, fewRacks, topology, fmt.Sprintf("preempt = \"partition_prio\"\n[[partition]]\nname = \"urgent\"\npriority_tier = 2\ntopology = %q", topology))
			for i := range 2 * fewRacks * rackNodes { // the cheapest are in all racks
				s.add("cpus-per-task=%d gres=gpu:4 time=600", 44+i*8%21)
			}
			s.minute()
			id := s.add("partition=urgent time=60 %s", strings.ReplaceAll(line, " : ", " : partition=urgent time=60 "))
			victims := 0
			s.watch = func(p *sched.Plan) { victims += len(p.Preempt) }
			s.minute()
			s.Time += 3000 // the victims are slow to end
			s.plan(false)
			s.minute()
			if s.Snapshot().Job(id).State != job.Running || victims > 4*rackNodes {
				t.Errorf("%s: %s is %v after %d jobs were preempted", topology, line, s.Snapshot().Job(id).State, victims)
			}
		}
	}
}

// The planner uses its list of candidates again, of which a search for idle racks drops some.
func TestASearchForIdleRacksLeavesNoTrace(t *testing.T) {
	s := newLarge(t, fewRacks, "tree", "")
	s.add("nodelist=n[1-18] gres=gpu:8 time=60")
	s.runsAfter(s.add("nodes=2 exclusive=topo time=1"), 1)
	s.add("nodelist=n[127-144] gres=gpu:8 time=60")
	s.runsAfter(s.add("prefer=new nodes=108 gres=gpu:8 time=5"), 1)
}

func TestAJobThatWantsARackForItselfWaitsForTheNodeThatItNames(t *testing.T) {
	s := newLarge(t, fewRacks, "racks", "")
	s.add("nodelist=n2 time=10")
	s.plannedIn(s.add("nodelist=n1 exclusive=topo time=10"), 10)
}

func TestAJobWhosePromiseMovesToNowStarts(t *testing.T) {
	onBothSearches(t, urgent, func(t *testing.T, s *site) {
		s.sbatch("nodelist=n1 exclusive time=10")
		s.sbatch("nodelist=n2 cpus-per-task=4 time=20")
		early := s.sbatch("nodelist=n2 cpus-per-task=4 time=20").ID
		id := s.sbatch("cpus-per-task=4 time=60").ID
		s.sbatch("nodelist=n2 exclusive time=60")
		s.commit(&state.AttemptReport{Job: early, Node: "n2", Ended: true, Released: true, At: s.Time})
		s.sbatch("partition=urgent nodelist=n1 exclusive time=60")
		s.runsAfter(id, 0)
	})
}
