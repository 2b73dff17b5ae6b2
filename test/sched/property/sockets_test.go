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
	"muster/test/framework/handlertest"
)

const enforceBinding = " gres-flags=enforce-binding"

// newSocketCluster returns a two-node cluster whose nodes report two GPUs per socket, each close
// to half of the socket's cores.
func newSocketCluster(t *testing.T, extraConfig string) *testCluster {
	tc := newTwoNodeCluster(t, extraConfig)
	for _, name := range []string{"n1", "n2"} {
		c := &state.NodeRegister{Name: name, BootID: "b", Journal: "j"}
		for i := range 4 {
			c.GRES.GRES.Devices = append(c.GRES.GRES.Devices, gres.Device{Name: "gpu", Index: i, Cores: bitset.Range(2*i, 2*i+2)})
		}
		tc.MustApply(t, c)
	}
	return tc
}

// checkSockets checks that j is running with its cores and GPUs on the sockets that its options
// require.
func (tc *testCluster) checkSockets(j *job.Job) {
	tc.t.Helper()
	if j.Alloc == nil {
		tc.t.Fatalf("job is pending, want it running: %v", tc.jobOptions(j.ID))
	}
	for _, n := range j.Alloc.Nodes {
		var gpus [2]uint64
		for _, d := range n.GRES {
			for i := range d.Index.All {
				gpus[i/2]++
			}
		}
		each := j.Request.GRES.PerSocket.Count("gpu")
		uneven := each > 0 && slices.ContainsFunc(gpus[:], func(n uint64) bool { return n != 0 && n != each })
		far := j.Request.GRES.Flags != "" && slices.ContainsFunc(n.Cores.Slice(), func(c int) bool { return gpus[c/4] == 0 })
		size := &j.Request.Size
		low := bitset.Range(0, 4)
		low.Intersect(n.Cores)
		crowded := size.TasksPerSocket > 0 && !n.Shared && max(low.Len(), n.Cores.Len()-low.Len()) > int(size.TasksPerSocket)*int(max(1, size.CPUsPerTask))
		if uneven || far || crowded || n.Cores.Len() != int(n.CPUs) {
			tc.t.Errorf("%v: cores %v, GPUs by socket %v", tc.jobOptions(j.ID), n.Cores.Slice(), gpus)
		}
	}
}

var socketOptions = []string{
	"ntasks=4 ntasks-per-socket=2",
	"ntasks-per-node=2 ntasks-per-socket=1 cpus-per-task=3 gres=gpu:1",
	"gres=gpu:1 cpus-per-task=4" + enforceBinding,
	"gres=gpu:2 cpus-per-task=6" + enforceBinding,
	"gres=gpu:2" + enforceBinding,
	"gres=gpu:4" + enforceBinding,
	"gres=gpu:1 ntasks=8" + enforceBinding,
	"gpus=2 cpus-per-task=6" + enforceBinding,
	"gpus=2 ntasks=8" + enforceBinding,
	"gpus=2 ntasks=8 nodes=2" + enforceBinding,
	"gpus=3 ntasks=12" + enforceBinding,
	"gpus=4 ntasks=16" + enforceBinding,
	"gpus=6 cpus-per-gpu=2" + enforceBinding,
	"gpus-per-task=1 ntasks=3 cpus-per-task=3" + enforceBinding,
	"gres=gpu:1 cpus-per-task=3 exclusive=user" + enforceBinding,
	"gpus-per-socket=1 sockets-per-node=2 ntasks=2 nodes=1",
	"gpus-per-socket=2 sockets-per-node=1 ntasks=2 nodes=2",
	"gpus-per-socket=1 sockets-per-node=2 ntasks=3 nodes=1" + enforceBinding,
}

func TestSockets_IdleNodes(t *testing.T) {
	for _, line := range socketOptions {
		t.Run(line, func(t *testing.T) {
			tc := newSocketCluster(t, "")
			tc.checkSockets(tc.sbatch(line))
		})
	}
}

func TestSockets_RejectsMoreBoundCoresThanSocketHas(t *testing.T) {
	req := handlertest.MinimalSubmit()
	q := &req.Jobs[0].Request
	q.Size.CPUsPerTask = 5
	q.GRES = job.GRESRequest{PerNode: gres.Spec{{Name: "gpu", Count: 1}}, Flags: "enforce-binding"}
	if newSocketCluster(t, "").Call(t, 1000, api.MethodSubmit, req, &api.SubmitReply{}) == nil {
		t.Error("job was accepted although it can never start")
	}
}

func TestGRES_RejectionHintNamesSingleTypeRule(t *testing.T) {
	tc := newTwoNodeCluster(t, "[[node]]\nnames = \"mixed\"\ncpus = 4\nmemory = 4000\ngres = [\"gpu:a:3\", \"gpu:b:3\"]")
	for count, named := range map[uint64]bool{6: true, 7: false} {
		req := handlertest.MinimalSubmit()
		req.Jobs[0].Request.GRES.PerNode = gres.Spec{{Name: "gpu", Count: count}}
		req.Jobs[0].Request.Placement.Exclude = []string{"n1", "n2"}
		var rejection *api.Error
		if err := tc.Call(t, 1000, api.MethodSubmit, req, &api.SubmitReply{}); !errors.As(err, &rejection) || strings.Contains(rejection.Hint, "must have the same type") != named {
			t.Errorf("%d GPUs: %#v", count, err)
		}
	}
}

// fragmentNode leaves n1 with free GPUs on one socket and free cores on the other for ten minutes.
func (tc *testCluster) fragmentNode() {
	tc.sbatch("nodelist=n1 time=10 cpus-per-task=4")
	tc.checkSockets(tc.sbatch("nodelist=n1 time=10 gres=gpu:2" + enforceBinding))
}

func TestSockets_EnforceBindingOnBusyNode(t *testing.T) {
	tc := newSocketCluster(t, "")
	tc.fragmentNode()
	tc.checkSockets(tc.sbatch("time=5 gres=gpu:1" + enforceBinding))
	if x := tc.explain("time=5 gres=gpu:1 nodelist=n1" + enforceBinding); x.Planned < tc.Time+9*60_000 {
		t.Errorf("planned for %d at %d; want a start in ten minutes", x.Planned, tc.Time)
	}
}

func TestSockets_SmallJobsDoNotStarveBoundJob(t *testing.T) {
	tc := newSocketCluster(t, "")
	for i := range 8 {
		tc.sbatch(fmt.Sprint("nodelist=n1 time=", 2+i%4))
	}
	id := tc.sbatch("nodelist=n1 time=5 gres=gpu:1 cpus-per-task=4" + enforceBinding).ID
	for range 6 {
		tc.enqueue("nodelist=n1 time=30")
		tc.enqueue("nodelist=n1 time=30")
		tc.advanceMinute()
	}
	tc.checkSockets(tc.Snapshot().Job(id))
}

const urgentPartition = "\n[[partition]]\nname = \"urgent\"\npriority_tier = 2\n"

func TestSockets_PreemptionFreesSocket(t *testing.T) {
	for _, mode := range []string{"CANCEL", "SUSPEND"} {
		tc := newSocketCluster(t, fmt.Sprintf("preempt = \"partition_prio\"\npreempt_mode = %q", mode)+urgentPartition)
		tc.fragmentNode()
		id := tc.sbatch("partition=urgent nodelist=n1 time=5 gres=gpu:1" + enforceBinding).ID
		tc.advanceMinute()
		tc.checkSockets(tc.Snapshot().Job(id))
	}
}

func TestSockets_QueueDrains(t *testing.T) {
	lines := append([]string{"ntasks=1", "ntasks=3", "gres=gpu:1", "gres=gpu:1 cpus-per-task=2", "gpus=3"}, socketOptions...)
	confs := []string{urgentPartition, `preempt = "partition_prio"` + urgentPartition, urgentPartition + `oversubscribe = "FORCE:2"`}
	for seed := range 30 {
		tc := newSocketCluster(t, confs[seed%3])
		r := rand.New(rand.NewPCG(uint64(seed), 4))
		tc.budget.GridNodes = seed % 2
		for i := 0; i < 20 || tc.Snapshot().PendingCount() > 0; i++ {
			if i < 20 {
				tc.enqueue(fmt.Sprint(lines[r.IntN(len(lines))], " time=", 1+r.IntN(9), " partition=", []string{"main", "urgent"}[r.IntN(2)]))
			}
			tc.advanceMinute()
			for j := range tc.Snapshot().AllocatedJobs() {
				tc.checkSockets(j)
			}
			if t.Failed() || i > 500 {
				t.Fatalf("seed %d, minute %d: %d jobs are pending", seed, i, tc.Snapshot().PendingCount())
			}
		}
	}
}

func TestSockets_BoundGPUsMaySplitUnevenly(t *testing.T) {
	for _, c := range []struct{ busy, line string }{
		{"", "gpus=3 ntasks=12 nodes=2"},
		{"nodelist=n1 cpus-per-task=4", "gpus=3 ntasks=12"},
		{"nodelist=n1 cpus-per-task=6", "gpus=3 ntasks=10 nodes=2"},
		{"nodelist=n2 cpus-per-task=6", "gpus=3 ntasks=10 nodes=2"},
		{"nodelist=n1 cpus-per-task=7", "gpus=3 ntasks=7 nodes=2"},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			tc := newSocketCluster(t, "")
			if c.busy != "" {
				tc.sbatch(c.busy)
			}
			tc.checkSockets(tc.sbatch(c.line + enforceBinding))
		})
	}
}

func TestSockets_CoresAreSpreadForTasks(t *testing.T) {
	for line, want := range map[string][]int{
		"ntasks=4 ntasks-per-socket=2":                 {0, 1, 4, 5},
		"ntasks=2 ntasks-per-socket=1 cpus-per-task=3": {0, 1, 2, 4, 5, 6},
		"ntasks=3 ntasks-per-socket=2 cpus-per-task=2": {0, 1, 2, 3, 4, 5},
		"ntasks=4 gpus-per-task=1":                     {0, 2, 4, 6},
		"ntasks=2 gpus-per-task=2":                     {0, 4},
		"cpus-per-task=4 gres=gpu:4":                   {0, 1, 2, 3},
	} {
		if got := newSocketCluster(t, "").sbatch("nodes=1 " + line).Alloc.Nodes[0].Cores.Slice(); !slices.Equal(got, want) {
			t.Errorf("%s: cores %v, want %v", line, got, want)
		}
	}
}

// A job is promised all cores of n1's first socket. Then cores become free on the second socket,
// which has no GPU left.
func TestSockets_JobAvoidsPromisedSocket(t *testing.T) {
	for _, more := range []string{"", ",spare"} {
		tc := newSocketCluster(t, "[[node]]\nnames = \"spare\"\ncpus = 4\nmemory = 4000\ngres = [\"gpu:1\"]\nweight = 10")
		tc.sbatch("nodelist=n1 time=10")
		first := tc.sbatch("nodelist=n1 time=60 cpus-per-task=3")
		tc.sbatch("nodelist=n1 time=60 gres=gpu:2" + enforceBinding)
		second := tc.sbatch("nodelist=n1 time=60 cpus-per-task=3")
		tc.endNow(first)
		ahead := tc.sbatch("nodelist=n1 time=5 cpus-per-task=4 gres=gpu:1" + enforceBinding).ID
		tc.endNow(second)
		j := tc.sbatch("time=30 gres=gpu:1" + enforceBinding + " exclude=n2" + more)
		tc.checkPlannedIn(ahead, 10)
		if more == "" {
			tc.requireRunningAfter(j.ID, 0)
		} else if tc.Snapshot().PromiseFor(j.ID) == nil {
			t.Errorf("job is %v and has no planned start", j.State)
		}
	}
}

func TestTasksPerSocket_WaitsForSockets(t *testing.T) {
	const spread = "time=5 nodes=1 ntasks=4 ntasks-per-socket=2"
	withAndWithoutGrid(t, "", func(t *testing.T, tc *testCluster) {
		tc.enqueue("time=5 nodelist=n1 cpus-per-task=3") // starts in the same cycle
		if on := tc.sbatch(spread).Alloc.Nodes[0]; on.Name != "n2" {
			t.Fatalf("job runs on cores %v of %s, want n2", on.Cores.Slice(), on.Name)
		}
		id := tc.sbatch(spread + " nodelist=n1").ID
		tc.checkPlannedIn(id, 5)
		tc.sbatch("time=60 nodelist=n1 cpus-per-task=4") // would take the other socket
		if cores := tc.requireRunningAfter(id, 6).Alloc.Nodes[0].Cores.Slice(); !slices.Equal(cores, []int{0, 1, 4, 5}) {
			t.Errorf("job runs on cores %v, want [0 1 4 5]", cores)
		}
	})
}

func TestTasksPerSocket_UsesMoreNodes(t *testing.T) {
	tc := newTwoNodeCluster(t, "")
	tc.sbatch("time=5 nodes=2 cpus-per-task=4")
	if j := tc.sbatch("time=5 ntasks=4 ntasks-per-socket=2"); j.Alloc == nil || len(j.Alloc.Nodes) != 2 {
		t.Errorf("got allocation %+v, want the free socket of each node", j.Alloc)
	}
}

func TestTasksPerSocket_DelayNamesOccupiedSockets(t *testing.T) {
	tc := newTwoNodeCluster(t, "")
	j := tc.sbatch("time=1 nodelist=n1 exclusive")
	tc.sbatch("time=5 nodelist=n1 cpus-per-task=4")
	tc.sbatch("time=5 nodelist=n1 nodes=1 ntasks=2 ntasks-per-socket=1")
	tc.commit(&state.AttemptReport{Job: j.ID, Attempt: j.Attempt.Number, Node: "n1", Ended: true, Released: true, At: tc.Time})
	tc.runCycle(true)
	tc.budget.Quick = false
	if d := tc.preview().Delays; len(d) != 1 || !strings.Contains(d[0].Cause, "sockets of node n1") {
		t.Errorf("got delays %+v, want one caused by the sockets of n1", d)
	}
}

func TestTasksPerSocket_PromisesShareNodes(t *testing.T) {
	tc := newTwoNodeCluster(t, "")
	tc.sbatch("time=5 nodes=2 exclusive")
	for range 4 {
		tc.checkPlannedIn(tc.sbatch("time=5 nodes=1 ntasks=4 ntasks-per-socket=2").ID, 5)
	}
}

func TestTasksPerSocket_NotStarvedBySmallJobs(t *testing.T) {
	tc := newTwoNodeCluster(t, "")
	tc.sbatch("time=3 nodelist=n1 cpus-per-task=3")
	id := tc.sbatch("time=5 nodelist=n1 nodes=1 ntasks=4 ntasks-per-socket=2").ID
	for range 4 {
		tc.enqueue("time=9 nodelist=n1")
		tc.enqueue("time=9 nodelist=n1")
		tc.runCycle(true)
		tc.advanceMinute()
	}
	tc.checkSockets(tc.Snapshot().Job(id))
}
