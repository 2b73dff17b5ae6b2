package property

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"muster/api"
	"muster/gres"
	"muster/internal/bitset"
	"muster/job"
	"muster/state"
	"muster/test/handlertest"
)

const enforce = " gres-flags=enforce-binding"

// newSocketPair is a pair of nodes that report two GPUs on each socket, each near half of its cores.
func newSocketPair(t *testing.T, more string) *site {
	s := newPair(t, more)
	for _, name := range []string{"n1", "n2"} {
		c := &state.NodeRegister{Name: name, BootID: "b", Journal: "j"}
		for i := range 4 {
			c.Gres.GRES.Devices = append(c.Gres.GRES.Devices, gres.Device{Name: "gpu", Index: i, Cores: bitset.Range(2*i, 2*i+2)})
		}
		s.MustApply(t, c)
	}
	return s
}

// checkSockets checks that a job runs, with its cores and GPUs on the sockets that it asks for.
func (s *site) checkSockets(j *job.Job) {
	s.t.Helper()
	if j.Alloc == nil {
		s.t.Fatalf("waits: %v", s.optionsOf(j.ID))
	}
	for _, n := range j.Alloc.Nodes {
		var gpus [2]uint64
		for _, d := range n.Gres {
			for i := range d.Index.All {
				gpus[i/2]++
			}
		}
		each := j.Request.Gres.PerSocket.Count("gpu")
		uneven := each > 0 && slices.ContainsFunc(gpus[:], func(n uint64) bool { return n != 0 && n != each })
		far := j.Request.Gres.Flags != "" && slices.ContainsFunc(n.Cores.Slice(), func(c int) bool { return gpus[c/4] == 0 })
		size := &j.Request.Size
		low := bitset.Range(0, 4)
		low.Intersect(n.Cores)
		crowded := size.TasksPerSocket > 0 && !n.Shared && max(low.Len(), n.Cores.Len()-low.Len()) > int(size.TasksPerSocket)*int(max(1, size.CPUsPerTask))
		if uneven || far || crowded || n.Cores.Len() != int(n.CPUs) {
			s.t.Errorf("%v: cores %v, GPUs by socket %v", s.optionsOf(j.ID), n.Cores.Slice(), gpus)
		}
	}
}

var socketLines = []string{
	"ntasks=4 ntasks-per-socket=2",
	"ntasks-per-node=2 ntasks-per-socket=1 cpus-per-task=3 gres=gpu:1",
	"gres=gpu:1 cpus-per-task=4" + enforce,
	"gres=gpu:2 cpus-per-task=6" + enforce,
	"gres=gpu:2" + enforce,
	"gres=gpu:4" + enforce,
	"gres=gpu:1 ntasks=8" + enforce,
	"gpus=2 cpus-per-task=6" + enforce,
	"gpus=2 ntasks=8" + enforce,
	"gpus=2 ntasks=8 nodes=2" + enforce,
	"gpus=3 ntasks=12" + enforce,
	"gpus=4 ntasks=16" + enforce,
	"gpus=6 cpus-per-gpu=2" + enforce,
	"gpus-per-task=1 ntasks=3 cpus-per-task=3" + enforce,
	"gres=gpu:1 cpus-per-task=3 exclusive=user" + enforce,
	"gpus-per-socket=1 sockets-per-node=2 ntasks=2 nodes=1",
	"gpus-per-socket=2 sockets-per-node=1 ntasks=2 nodes=2",
	"gpus-per-socket=1 sockets-per-node=2 ntasks=3 nodes=1" + enforce,
}

func TestSocketsOnIdleNodes(t *testing.T) {
	for _, line := range socketLines {
		t.Run(line, func(t *testing.T) {
			s := newSocketPair(t, "")
			s.checkSockets(s.sbatch(line))
		})
	}
}

func TestMoreBoundCoresThanASocketHasAreRefused(t *testing.T) {
	req := handlertest.MinimalSubmit()
	q := &req.Jobs[0].Request
	q.Size.CPUsPerTask = 5
	q.Gres = job.GresRequest{PerNode: gres.Spec{{Name: "gpu", Count: 1}}, Flags: "enforce-binding"}
	if newSocketPair(t, "").Call(t, 1000, api.MethodSubmit, req, &api.SubmitReply{}) == nil {
		t.Error("admitted, though it can never start")
	}
}

func TestARefusalNamesTheRuleOfOneType(t *testing.T) {
	s := newPair(t, "[[node]]\nnames = \"mixed\"\ncpus = 4\nmemory = 4000\ngres = [\"gpu:a:3\", \"gpu:b:3\"]")
	for count, named := range map[uint64]bool{6: true, 7: false} {
		req := handlertest.MinimalSubmit()
		req.Jobs[0].Request.Gres.PerNode = gres.Spec{{Name: "gpu", Count: count}}
		req.Jobs[0].Request.Placement.Exclude = []string{"n1", "n2"}
		var refusal *api.Error
		if err := s.Call(t, 1000, api.MethodSubmit, req, &api.SubmitReply{}); !errors.As(err, &refusal) || strings.Contains(refusal.Hint, "one type") != named {
			t.Errorf("%d GPUs: %#v", count, err)
		}
	}
}

// splitNode leaves n1 with free GPUs on one socket and free cores on the other, for ten minutes.
func (s *site) splitNode() {
	s.sbatch("nodelist=n1 time=10 cpus-per-task=4")
	s.checkSockets(s.sbatch("nodelist=n1 time=10 gres=gpu:2" + enforce))
}

func TestEnforcedBindingOnABusyNode(t *testing.T) {
	s := newSocketPair(t, "")
	s.splitNode()
	s.checkSockets(s.sbatch("time=5 gres=gpu:1" + enforce))
	if x := s.why("time=5 gres=gpu:1 nodelist=n1" + enforce); x.Planned < s.Time+9*60_000 {
		t.Errorf("planned for %d at %d; want a start in ten minutes", x.Planned, s.Time)
	}
}

func TestSmallJobsDoNotStarveOneThatNeedsASocket(t *testing.T) {
	s := newSocketPair(t, "")
	for i := range 8 {
		s.sbatch(fmt.Sprint("nodelist=n1 time=", 2+i%4))
	}
	id := s.sbatch("nodelist=n1 time=5 gres=gpu:1 cpus-per-task=4" + enforce).ID
	for range 6 {
		s.enqueue("nodelist=n1 time=30")
		s.enqueue("nodelist=n1 time=30")
		s.minute()
	}
	s.checkSockets(s.Snapshot().Job(id))
}

const urgent = "\n[[partition]]\nname = \"urgent\"\npriority_tier = 2\n"

func TestPreemptionFreesASocket(t *testing.T) {
	for _, mode := range []string{"CANCEL", "SUSPEND"} {
		s := newSocketPair(t, fmt.Sprintf("preempt = \"partition_prio\"\npreempt_mode = %q", mode)+urgent)
		s.splitNode()
		id := s.sbatch("partition=urgent nodelist=n1 time=5 gres=gpu:1" + enforce).ID
		s.minute()
		s.checkSockets(s.Snapshot().Job(id))
	}
}

func TestAQueueWithSocketsRunsToItsEnd(t *testing.T) {
	lines := append([]string{"ntasks=1", "ntasks=3", "gres=gpu:1", "gres=gpu:1 cpus-per-task=2", "gpus=3"}, socketLines...)
	confs := []string{urgent, `preempt = "partition_prio"` + urgent, urgent + `oversubscribe = "FORCE:2"`}
	for seed := range 30 {
		s := newSocketPair(t, confs[seed%3])
		r := rand.New(rand.NewPCG(uint64(seed), 4))
		s.budget.GridNodes = seed % 2
		for i := 0; i < 20 || s.Snapshot().PendingCount() > 0; i++ {
			if i < 20 {
				s.enqueue(fmt.Sprint(lines[r.IntN(len(lines))], " time=", 1+r.IntN(9), " partition=", []string{"main", "urgent"}[r.IntN(2)]))
			}
			s.minute()
			for j := range s.Snapshot().AllocatedJobs() {
				s.checkSockets(j)
			}
			if t.Failed() || i > 500 {
				t.Fatalf("seed %d, minute %d: %d jobs wait", seed, i, s.Snapshot().PendingCount())
			}
		}
	}
}

func TestBoundGPUsAreSplitUnevenlyIfNeedBe(t *testing.T) {
	for _, c := range []struct{ busy, line string }{
		{"", "gpus=3 ntasks=12 nodes=2"},
		{"nodelist=n1 cpus-per-task=4", "gpus=3 ntasks=12"},
		{"nodelist=n1 cpus-per-task=6", "gpus=3 ntasks=10 nodes=2"},
		{"nodelist=n2 cpus-per-task=6", "gpus=3 ntasks=10 nodes=2"},
		{"nodelist=n1 cpus-per-task=7", "gpus=3 ntasks=7 nodes=2"},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			s := newSocketPair(t, "")
			if c.busy != "" {
				s.sbatch(c.busy)
			}
			s.checkSockets(s.sbatch(c.line + enforce))
		})
	}
}

func TestCoresAreSpreadForTasks(t *testing.T) {
	for line, want := range map[string][]int{
		"ntasks=4 ntasks-per-socket=2":                 {0, 1, 4, 5},
		"ntasks=2 ntasks-per-socket=1 cpus-per-task=3": {0, 1, 2, 4, 5, 6},
		"ntasks=3 ntasks-per-socket=2 cpus-per-task=2": {0, 1, 2, 3, 4, 5},
		"ntasks=4 gpus-per-task=1":                     {0, 2, 4, 6},
		"ntasks=2 gpus-per-task=2":                     {0, 4},
		"cpus-per-task=4 gres=gpu:4":                   {0, 1, 2, 3},
	} {
		if got := newSocketPair(t, "").sbatch("nodes=1 " + line).Alloc.Nodes[0].Cores.Slice(); !slices.Equal(got, want) {
			t.Errorf("%s: cores %v, want %v", line, got, want)
		}
	}
}

// A job is promised all cores of the first socket of n1. Then cores come free on the second, which has no GPU left.
func TestAJobThatIsKeptOffASocketGoesElsewhereOrLater(t *testing.T) {
	for _, more := range []string{"", ",spare"} {
		s := newSocketPair(t, "[[node]]\nnames = \"spare\"\ncpus = 4\nmemory = 4000\ngres = [\"gpu:1\"]\nweight = 10")
		s.sbatch("nodelist=n1 time=10")
		first := s.sbatch("nodelist=n1 time=60 cpus-per-task=3")
		s.sbatch("nodelist=n1 time=60 gres=gpu:2" + enforce)
		second := s.sbatch("nodelist=n1 time=60 cpus-per-task=3")
		s.endNow(first)
		ahead := s.sbatch("nodelist=n1 time=5 cpus-per-task=4 gres=gpu:1" + enforce).ID
		s.endNow(second)
		j := s.sbatch("time=30 gres=gpu:1" + enforce + " exclude=n2" + more)
		s.plannedIn(ahead, 10)
		if more == "" {
			s.runsAfter(j.ID, 0)
		} else if s.Snapshot().PromiseFor(j.ID) == nil {
			t.Errorf("it is %v, and has no planned start", j.State)
		}
	}
}

func TestTasksPerSocketWaitForSockets(t *testing.T) {
	const spread = "time=5 nodes=1 ntasks=4 ntasks-per-socket=2"
	onBothSearches(t, "", func(t *testing.T, s *site) {
		s.enqueue("time=5 nodelist=n1 cpus-per-task=3") // starts in the same plan
		if on := s.sbatch(spread).Alloc.Nodes[0]; on.Name != "n2" {
			t.Fatalf("runs on cores %v of %s", on.Cores.Slice(), on.Name)
		}
		id := s.sbatch(spread + " nodelist=n1").ID
		s.plannedIn(id, 5)
		s.sbatch("time=60 nodelist=n1 cpus-per-task=4") // would take the other socket
		if cores := s.runsAfter(id, 6).Alloc.Nodes[0].Cores.Slice(); !slices.Equal(cores, []int{0, 1, 4, 5}) {
			t.Errorf("runs on cores %v", cores)
		}
	})
}

func TestTasksPerSocketTakeMoreNodes(t *testing.T) {
	s := newPair(t, "")
	s.sbatch("time=5 nodes=2 cpus-per-task=4")
	if j := s.sbatch("time=5 ntasks=4 ntasks-per-socket=2"); j.Alloc == nil || len(j.Alloc.Nodes) != 2 {
		t.Errorf("has %+v, want the free socket of each node", j.Alloc)
	}
}

func TestADelayNamesTheSocketsThatAJobAheadHasTaken(t *testing.T) {
	s := newPair(t, "")
	j := s.sbatch("time=1 nodelist=n1 exclusive")
	s.sbatch("time=5 nodelist=n1 cpus-per-task=4")
	s.sbatch("time=5 nodelist=n1 nodes=1 ntasks=2 ntasks-per-socket=1")
	s.commit(&state.AttemptReport{Job: j.ID, Attempt: j.Attempt, Node: "n1", Ended: true, Released: true, At: s.Time})
	s.plan(true)
	s.budget.Quick = false
	if d := s.preview().Delays; len(d) != 1 || !strings.Contains(d[0].Cause, "sockets of node n1") {
		t.Errorf("delays: %+v", d)
	}
}

func TestJobsWithTasksPerSocketArePlannedBesideEachOther(t *testing.T) {
	s := newPair(t, "")
	s.sbatch("time=5 nodes=2 exclusive")
	for range 4 {
		s.plannedIn(s.sbatch("time=5 nodes=1 ntasks=4 ntasks-per-socket=2").ID, 5)
	}
}

func TestSmallJobsDoNotStarveOneWithTasksPerSocket(t *testing.T) {
	s := newPair(t, "")
	s.sbatch("time=3 nodelist=n1 cpus-per-task=3")
	id := s.sbatch("time=5 nodelist=n1 nodes=1 ntasks=4 ntasks-per-socket=2").ID
	for range 4 {
		s.enqueue("time=9 nodelist=n1")
		s.enqueue("time=9 nodelist=n1")
		s.plan(true)
		s.minute()
	}
	s.checkSockets(s.Snapshot().Job(id))
}
