package ctld

import (
	"cmp"
	"flag"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"muster/api"
	"muster/api/identity"
	"muster/api/pb"
	"muster/internal/wire"
	"muster/job"
)

const ranksPerNode = 8

var jobWidth = flag.Int("width", 256, "number of nodes of the wide job")

// wideJob is a job of alice that runs on the nodes w1, w2 and so on.
type wideJob struct {
	*testCluster
	id    job.ID
	login pb.ControllerClient
}

func startWideJob(t testing.TB, width int) *wideJob {
	tc := newTestCluster(t, 1)
	tc.appendConfig(fmt.Sprintf("[[node]]\nnames = 'w[1-%d]'\ncpus = 8\nmemory = '1000M'\n[[partition]]\nname = 'wide'\nnodes = 'w[1-%[1]d]'\n", width))
	tc.start("c1")
	tc.waitLeader()
	var nodes []*fakeNode
	for i := range width {
		nodes = append(nodes, tc.connectNodeWith(fmt.Sprint("w", i+1), "c1", func(h *pb.Hello) { h.Addresses, h.Port = []string{"127.0.0.1"}, 1 }))
	}
	for _, n := range nodes {
		n.ackConfig(tc)
	}
	w := &wideJob{testCluster: tc, login: tc.client(identity.Login, "login", "c1")}
	_, request := newSubmit(0)
	request.Jobs[0].Request.Partitions = []string{"wide"}
	request.Jobs[0].Request.Size = job.Size{MinNodes: uint32(width), TasksPerNode: ranksPerNode}
	var reply api.SubmitReply
	w.invoke(api.MethodSubmit.NewCall(request), &reply)
	w.id = reply.Jobs[0]
	for _, n := range nodes {
		n.await(isLaunchOf(w.id))
	}
	return w
}

// invoke makes an RPC that must succeed, and returns the size of its response in bytes.
func (w *wideJob) invoke(c *api.Call, reply wire.Message) int {
	c.RequestID = api.NewRequestID()
	chunks, end := call(w.t, w.login, alice, *c, nil)
	if end.Err != nil {
		w.t.Fatalf("%s: %+v", c.Method, *end.Err)
	}
	body := slices.Concat(chunks...)
	if err := wire.Decode(body, reply); err != nil {
		w.t.Fatal(err)
	}
	return len(body)
}

// startStep creates a step of one task, and returns its ID and the size of the response.
func (w *wideJob) startStep(nodes ...string) (job.StepID, int) {
	var reply api.StepReply
	request := &api.StepRequest{Job: w.id, MinNodes: 1, MaxNodes: 1, Tasks: 1, Nodes: nodes, Relative: -1, Immediate: true}
	size := w.invoke(api.MethodStep.NewCall(request), &reply)
	var grant api.Grant
	if err := wire.Decode(reply.Grant, &grant); err != nil {
		w.t.Fatal(err)
	}
	return grant.Step, size
}

func (w *wideJob) runStep(nodes ...string) int {
	id, size := w.startStep(nodes...)
	return size + w.invoke(api.MethodStepEnd.NewCall(&api.StepEndRequest{Job: w.id, Step: id}), &api.StepEndReply{})
}

func (w *wideJob) newQuery() *api.Call {
	const fields = api.JobAll&^(api.JobSteps|api.JobAllocated) | api.JobShaped // of scontrol show job and srun --jobid
	return api.MethodJobs.NewCall(&api.JobQuery{Jobs: []api.JobRef{{ID: w.id}}, Fields: fields, AnyState: true})
}

func (w *wideJob) query() int {
	var list api.JobList
	size := w.invoke(w.newQuery(), &list)
	if len(list.Jobs) != 1 {
		w.t.Fatalf("got %d jobs, want 1", len(list.Jobs))
	}
	return size
}

// requestCost is the cost of a request to the whole process.
type requestCost struct {
	responseBytes, allocations, allocatedBytes uint64
	cpu                                        time.Duration
}

func (c requestCost) String() string {
	return fmt.Sprintf("response of %d bytes, %d allocations of %d bytes, %v of CPU", c.responseBytes, c.allocations, c.allocatedBytes, c.cpu)
}

// measureRequest returns the median cost, which leaves out the leader's periodic work.
func measureRequest(request func() (responseBytes int)) requestCost {
	const count = 100
	cpuTime := func() time.Duration {
		var usage syscall.Rusage
		syscall.Getrusage(syscall.RUSAGE_SELF, &usage)
		return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	}
	var costs []requestCost
	for range count {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		start := cpuTime()
		size := request()
		cpu := cpuTime() - start
		runtime.ReadMemStats(&after)
		costs = append(costs, requestCost{uint64(size), after.Mallocs - before.Mallocs, after.TotalAlloc - before.TotalAlloc, cpu})
	}
	slices.SortFunc(costs, func(a, b requestCost) int { return cmp.Compare(a.allocations, b.allocations) })
	median := costs[count/2]
	slices.SortFunc(costs, func(a, b requestCost) int { return cmp.Compare(a.cpu, b.cpu) })
	median.cpu = costs[count/2].cpu
	return median
}

// The test is not parallel, because it counts the allocations of the whole process.
func TestWideJob_SmallRequestsCostTheSame(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	measure := func(width int) map[string]requestCost {
		w := startWideJob(t, width)
		defer w.stop("c1")
		for i := 2; i <= width; i++ {
			w.startStep(fmt.Sprint("w", i))
		}
		return map[string]requestCost{
			"step on a named node": measureRequest(func() int { return w.runStep("w1") }),
			"step on any node":     measureRequest(func() int { return w.runStep() }),
			"query":                measureRequest(w.query),
		}
	}
	narrow := measure(4)
	for name, wide := range measure(*jobWidth) {
		t.Logf("%s: narrow: %v; wide: %v", name, narrow[name], wide)
		if wide.responseBytes > narrow[name].responseBytes+64 || wide.allocations > narrow[name].allocations*3/2 {
			t.Errorf("a %s costs more in a wide job", name)
		}
	}
}

func TestWideJob_AnswersEveryRank(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	width := *jobWidth
	w := startWideJob(t, width)
	start := make(chan struct{})
	var ranks sync.WaitGroup
	var refused atomic.Int64
	for i := range width {
		client := w.client(identity.Compute, fmt.Sprint("w", i+1), "c1")
		call(t, client, alice, *w.newQuery(), nil) // connects
		for range ranksPerNode {
			ranks.Go(func() {
				<-start
				if _, end := call(t, client, alice, *w.newQuery(), nil); end.Err != nil && refused.Add(1) == 1 {
					t.Error(end.Err)
				}
			})
		}
	}
	began := time.Now()
	close(start)
	ranks.Wait()
	t.Logf("%d of %d queries were refused in %v", refused.Load(), width*ranksPerNode, time.Since(began))
}
