package steps

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"testing"

	"muster/api"
	"muster/ctld/handler/admit"
	"muster/gres"
	"muster/internal/bitset"
	"muster/job"
	"muster/state"
	"muster/test/framework/handlertest"
)

// newRunningJob returns a running job with 4 CPUs and 2 GPUs on every node of the cluster.
func newRunningJob(c *handlertest.Core) *job.Job {
	j := &job.Job{ID: 5, State: job.Running, Request: &job.Request{}, Alloc: &job.Allocation{CPUs: 8}}
	for n := range c.Snapshot().Nodes() {
		j.Alloc.Nodes = append(j.Alloc.Nodes, job.Share{Node: n.ID, Name: n.Name, CPUs: 4, Tasks: 1, MemoryMB: 400,
			GRES: []job.GRESShare{{Name: "gpu", Count: 2, Index: bitset.Of(1, 3)}}})
	}
	return j
}

// formatLayout formats a layout as node:ranks/CPUs.
func formatLayout(l *stepLayout) string {
	var parts []string
	for _, n := range l.nodes {
		parts = append(parts, fmt.Sprintf("%s:%v/%d", n.share.Name, n.ranks, n.part.CPUs))
	}
	return strings.Join(parts, " ")
}

func TestLayout_UsesOnlyUsableThreads(t *testing.T) {
	c := newCore(t)
	j := newRunningJob(c)
	j.Alloc.Task.ThreadsPerCore = 1
	j.Alloc.Nodes[0].Cores, j.Alloc.Nodes[0].MemoryMB = bitset.Of(0, 1), 200 // two threads per core
	l, _, err := layoutStep(c.Snapshot(), j, &api.StepRequest{Tasks: 6, Memory: job.Memory{Per: job.MemoryPerCPU, MB: 100}})
	if err != nil {
		t.Fatal(err)
	}
	if got, want := formatLayout(l), "n1:[0 1]/4 n2:[2 3 4 5]/4"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

func TestLayout_GivesTasksWholeCores(t *testing.T) {
	c := newCore(t)
	oneThread, ownCore := job.TaskSize{ThreadsPerCore: 1}, job.TaskSize{TasksPerCore: 1}
	for _, tt := range []struct {
		name string
		job  job.TaskSize
		req  api.StepRequest
		want string // on a node with 4 cores of 2 threads, at 100 MB for each CPU
	}{
		{"threads share a core", job.TaskSize{}, api.StepRequest{Tasks: 2}, "2 tasks, 1 cores, 2 CPUs, 200 MB"},
		{"odd CPUs", job.TaskSize{}, api.StepRequest{Tasks: 1, CPUsPerTask: 3}, "1 tasks, 2 cores, 4 CPUs, 300 MB"},
		{"the job's threads", oneThread, api.StepRequest{Tasks: 1, CPUsPerTask: 3}, "1 tasks, 3 cores, 6 CPUs, 300 MB"},
		{"the step's threads", job.TaskSize{}, api.StepRequest{Tasks: 2, ThreadsPerCore: 1}, "2 tasks, 2 cores, 4 CPUs, 200 MB"},
		{"the step wants all threads", oneThread, api.StepRequest{Tasks: 2, ThreadsPerCore: job.AllThreads}, "2 tasks, 1 cores, 2 CPUs, 200 MB"},
		{"too few cores", oneThread, api.StepRequest{Tasks: 1, CPUsPerTask: 5}, api.CodeTooManyCPUs.Text()},
		{"the job's tasks per core", ownCore, api.StepRequest{Tasks: 3}, "3 tasks, 3 cores, 6 CPUs, 600 MB"},
		{"more tasks than cores", ownCore, api.StepRequest{Tasks: 8}, "8 tasks, 4 cores, 8 CPUs, 800 MB"},
		{"as many as fit", oneThread, api.StepRequest{CPUsPerTask: 2, FillCPUs: true}, "2 tasks, 4 cores, 8 CPUs, 400 MB"},
		{"srun's own job", job.TaskSize{}, api.StepRequest{CPUsPerTask: 1, FillCPUs: true, OwnJob: true}, "1 tasks, 1 cores, 2 CPUs, 100 MB"},
	} {
		j := newRunningJob(c)
		j.Alloc.Task = tt.job
		j.Alloc.Nodes = j.Alloc.Nodes[:1]
		share := &j.Alloc.Nodes[0]
		share.CPUs, share.Cores, share.MemoryMB = 8, bitset.Of(0, 1, 2, 3), 800
		tt.req.Exact, tt.req.Relative, tt.req.Memory = true, -1, job.Memory{Per: job.MemoryPerCPU, MB: 100}
		l, _, err := layoutStep(c.Snapshot(), j, &tt.req)
		got := fmt.Sprint(err)
		if err == nil {
			p := l.nodes[0].part
			got = fmt.Sprintf("%d tasks, %d cores, %d CPUs, %d MB", p.Tasks, p.Cores.Len(), p.CPUs, p.MemoryMB)
		}
		if got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}

func TestLayout_UsesACoreThatTheJobHoldsInPart(t *testing.T) {
	c := newCore(t)
	j := newRunningJob(c)
	j.Alloc.Nodes = j.Alloc.Nodes[:1]
	j.Alloc.Nodes[0].CPUs, j.Alloc.Nodes[0].Cores = 3, bitset.Of(0, 1)
	for i := range 3 {
		l, busy, err := layoutStep(c.Snapshot(), j, &api.StepRequest{Tasks: 1, Exact: true, Relative: -1})
		if err != nil || (busy != "") != (i == 2) {
			t.Fatalf("step %d: busy %q, error %v; want only the third to wait", i, busy, err)
		}
		if busy == "" {
			step := l.toStep()
			step.State = job.Running
			j.Attempt.Steps = append(j.Attempt.Steps, step)
		}
	}
}

func TestLayout(t *testing.T) {
	c := newCore(t)
	for _, tt := range []struct {
		name string
		req  api.StepRequest
		want string // layout or error text
	}{
		{"default: one task per node", api.StepRequest{}, "n1:[0]/4 n2:[1]/4"},
		{"fewer tasks than nodes", api.StepRequest{Tasks: 1}, "n1:[0]/4"},
		{"block", api.StepRequest{Tasks: 5}, "n1:[0 1 2]/4 n2:[3 4]/4"},
		{"packed", api.StepRequest{Tasks: 5, Dist: "block,pack"}, "n1:[0 1 2 3]/4 n2:[4]/4"},
		{"plane exceeds a node's capacity", api.StepRequest{Tasks: 7, Dist: "plane=3", Overcommit: true, CPUsPerTask: 2}, "n1:[0 1 2 5 6]/4 n2:[3 4]/4"},
		{"cyclic", api.StepRequest{Tasks: 5, Dist: "cyclic"}, "n1:[0 2 4]/4 n2:[1 3]/4"},
		{"plane", api.StepRequest{Tasks: 6, Dist: "plane=2"}, "n1:[0 1 4 5]/4 n2:[2 3]/4"},
		{"plane, a task for each node", api.StepRequest{Tasks: 2, Dist: "plane=2"}, "n1:[0]/4 n2:[1]/4"},
		{"arbitrary", api.StepRequest{Tasks: 4, Dist: "arbitrary", Nodes: []string{"n2", "n1", "n2", "n2"}}, "n1:[1]/4 n2:[0 2 3]/4"},
		{"arbitrary, as many tasks as lines", api.StepRequest{Dist: "arbitrary", Nodes: []string{"n2", "n1", "n2"}}, "n1:[1]/4 n2:[0 2]/4"},
		{"arbitrary, too many on one", api.StepRequest{Dist: "arbitrary", Nodes: []string{"n2", "n2", "n2", "n2", "n2"}}, api.CodeTooManyCPUs.Text()},
		{"arbitrary without a list", api.StepRequest{Tasks: 2, Dist: "arbitrary"}, api.CodeNodeConfig.Text()},
		{"maximum tasks per node", api.StepRequest{Tasks: 3, TasksPerNode: 2}, "n1:[0 1]/4 n2:[2]/4"},
		{"tasks per node", api.StepRequest{TasksPerNode: 2}, "n1:[0 1]/4 n2:[2 3]/4"},
		{"one node", api.StepRequest{MinNodes: 1, MaxNodes: 1, Tasks: 3}, "n1:[0 1 2]/4"},
		{"a named node", api.StepRequest{MinNodes: 1, MaxNodes: 1, Tasks: 1, Nodes: []string{"n2"}}, "n2:[0]/4"},
		{"excluded node", api.StepRequest{Tasks: 1, Exclude: []string{"n1"}}, "n2:[0]/4"},
		{"from the second node", api.StepRequest{Tasks: 1, Relative: 1}, "n2:[0]/4"},
		{"exact", api.StepRequest{Tasks: 2, Exact: true, CPUsPerTask: 2, MinNodes: 1, MaxNodes: 1}, "n1:[0 1]/4"},
		{"one CPU", api.StepRequest{Tasks: 1, Exact: true}, "n1:[0]/1"},
		{"too many", api.StepRequest{Tasks: 9}, api.CodeTooManyCPUs.Text()},
		{"too many CPUs per task", api.StepRequest{Tasks: 1, CPUsPerTask: 5}, api.CodeTooManyCPUs.Text()},
		{"overcommitted", api.StepRequest{Tasks: 10, Overcommit: true}, "n1:[0 1 2 3 4]/4 n2:[5 6 7 8 9]/4"},
		{"fill the CPUs", api.StepRequest{CPUsPerTask: 2, FillCPUs: true}, "n1:[0 1]/4 n2:[2 3]/4"},
		{"node outside the job", api.StepRequest{Nodes: []string{"n9"}}, api.CodeNodeConfig.Text()},
		{"more nodes than there are", api.StepRequest{MinNodes: 3}, api.CodeNodeConfig.Text()},
		{"too much memory", api.StepRequest{Memory: job.Memory{Per: job.MemoryPerNode, MB: 401}}, api.CodeTaskMemory.Text()},
		{"too much memory per CPU", api.StepRequest{Tasks: 4, Memory: job.Memory{Per: job.MemoryPerCPU, MB: 201}}, api.CodeTaskMemory.Text()},
		{"enough for the CPUs that are used", api.StepRequest{Tasks: 1, Memory: job.Memory{Per: job.MemoryPerCPU, MB: 201}}, "n1:[0]/4"},
		{"too much memory per GPU", api.StepRequest{GRES: perTask(2), Memory: job.Memory{Per: job.MemoryPerGPU, MB: 201}}, api.CodeTaskMemory.Text()},
		{"overcommitted beyond the per-node limit", api.StepRequest{Tasks: 1025, Overcommit: true}, api.CodeTooManyCPUs.Text()},
		{"too many GPUs", api.StepRequest{Tasks: 3, MinNodes: 1, MaxNodes: 1, GRES: perTask(1)}, api.CodeTooManyCPUs.Text()},
		{"missing GRES besides GPUs per task", api.StepRequest{GRES: job.GRESRequest{PerTask: perTask(1).PerTask, PerNode: gres.Spec{{Name: "nic", Count: 1}}}}, api.CodeGRES.Text()},
		{"CPUs per GPU", api.StepRequest{Tasks: 1, GRES: job.GRESRequest{PerTask: perTask(1).PerTask, CPUsPerGPU: 2}}, "n1:[0]/2"},
		{"too many CPUs per GPU", api.StepRequest{Tasks: 1, GRES: job.GRESRequest{PerTask: perTask(2).PerTask, CPUsPerGPU: 3}}, api.CodeTooManyCPUs.Text()},
		{"tasks per GPU", api.StepRequest{TasksPerGPU: 1, MinNodes: 1, MaxNodes: 1}, "n1:[0 1]/4"},
		{"more tasks than GPUs", api.StepRequest{Tasks: 3, TasksPerGPU: 1, MinNodes: 1, MaxNodes: 1}, api.CodeGRES.Text()},
	} {
		if tt.req.Relative == 0 {
			tt.req.Relative = -1
		}
		l, busy, err := layoutStep(c.Snapshot(), newRunningJob(c), &tt.req)
		got := ""
		switch {
		case err != nil:
			got = err.Error()
		case busy != "":
			got = "busy"
		default:
			got = formatLayout(l)
		}
		if got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}

func perTask(gpus uint64) job.GRESRequest {
	return job.GRESRequest{PerTask: gres.Spec{{Name: "gpu", Count: gpus}}}
}

// extendStep adds one CPU on the second node to the job's first step.
func extendStep(j *job.Job) {
	s := &j.Attempt.Steps[0]
	s.Nodes = append(s.Nodes, j.Alloc.Nodes[1].Node)
	s.Parts = append(s.Parts, job.StepPart{CPUs: 1})
}

// Concurrent steps land on separate nodes that have CPUs for their tasks, as in Slurm 26.05.3.
func TestLayout_PrefersFreeNodes(t *testing.T) {
	c := newCore(t)
	one := api.StepRequest{Tasks: 1, MinNodes: 1, MaxNodes: 1, Relative: -1}
	for _, tt := range []struct {
		name   string
		change func(*job.Job, *api.StepRequest)
		want   string
	}{
		{"the other node is free", func(*job.Job, *api.StepRequest) {}, "n2:[0]/4"},
		{"one CPU would be free beside the other step", func(_ *job.Job, r *api.StepRequest) { r.Exact = true }, "n2:[0]/1"},
		{"shared", func(_ *job.Job, r *api.StepRequest) { r.Overlap = true }, "n2:[0]/4"},
		{"named", func(_ *job.Job, r *api.StepRequest) {
			r.Nodes = []string{"n1"}
			r.Overlap = true
		}, "n1:[0]/4"},
		{"the other node is too small", func(j *job.Job, r *api.StepRequest) {
			j.Alloc.Nodes[1].CPUs = 1
			r.Tasks = 2
			r.Overlap = true
		}, "n1:[0 1]/4"},
		{"the first one is too small", func(j *job.Job, r *api.StepRequest) {
			j.Attempt.Steps = nil
			j.Alloc.Nodes[0].CPUs = 1
			r.Tasks = 2
		}, "n2:[0 1]/4"},
		{"relative", func(_ *job.Job, r *api.StepRequest) {
			r.Relative = 0
			r.Overlap = true
		}, "n1:[0]/4"},
		{"the other node has no GPU", func(j *job.Job, r *api.StepRequest) {
			j.Alloc.Nodes[1].GRES = nil
			r.Exact = true
			r.GRES = perTask(1)
		}, "n1:[0]/1"},
		{"both are busy, one has a free GPU", func(j *job.Job, r *api.StepRequest) {
			extendStep(j)
			j.Attempt.Steps[0].Parts[0].GRES = j.Alloc.Nodes[0].GRES
			r.Exact = true
			r.GRES = perTask(1)
		}, "n2:[0]/1"},
		{"both are busy, one has free memory", func(j *job.Job, r *api.StepRequest) {
			extendStep(j)
			j.Attempt.Steps[0].Parts[0].MemoryMB = 400
			r.Exact = true
			r.Memory = job.Memory{Per: job.MemoryPerNode, MB: 1}
		}, "n2:[0]/1"},
		{"a range takes the free node", func(_ *job.Job, r *api.StepRequest) {
			r.Tasks = 2
			r.MaxNodes = 2
		}, "n2:[0 1]/4"},
		{"GPUs are taken where they are free", func(j *job.Job, r *api.StepRequest) {
			j.Attempt.Steps[0].Parts[0].GRES = []job.GRESShare{{Name: "gpu", Count: 1, Index: bitset.Of(1)}}
			r.Tasks = 2
			r.MinNodes = 2
			r.MaxNodes = 2
			r.Exact = true
			r.GRES.PerJob = perTask(3).PerTask
		}, "n1:[0]/1 n2:[1]/1"},
		{"the step has ended", func(j *job.Job, _ *api.StepRequest) { j.Attempt.Steps[0].State = job.Completed }, "n1:[0]/4"},
	} {
		j := newRunningJob(c)
		req := one
		j.Attempt.Steps = []job.Step{{State: job.Running, Nodes: []job.NodeID{j.Alloc.Nodes[0].Node}, Parts: []job.StepPart{{CPUs: 3}}}}
		tt.change(j, &req)
		l, busy, err := layoutStep(c.Snapshot(), j, &req)
		if err != nil || busy != "" || formatLayout(l) != tt.want {
			t.Errorf("%s: busy %q, err %v, layout %+v, want %s", tt.name, busy, err, l, tt.want)
		}
	}
}

// A step waits for resources that running steps hold unless it uses --overlap. Free GPUs are taken
// first.
func TestLayout_WithRunningSteps(t *testing.T) {
	c := newCore(t)
	j := newRunningJob(c)
	j.Attempt.Steps = []job.Step{{State: job.Running, Nodes: []job.NodeID{j.Alloc.Nodes[0].Node}, Parts: []job.StepPart{
		{CPUs: 3, MemoryMB: 100, GRES: []job.GRESShare{{Name: "gpu", Count: 1, Index: bitset.Of(1)}}}}}}
	one := api.StepRequest{Tasks: 1, MinNodes: 1, MaxNodes: 1, Relative: -1, Nodes: []string{"n1"}, Exact: true,
		Memory: job.Memory{Per: job.MemoryPerNode, MB: 10}, GRES: perTask(1)}
	l, busy, err := layoutStep(c.Snapshot(), j, &one)
	if err != nil || busy != "" {
		t.Fatalf("one CPU is free: busy %q, err %v", busy, err)
	}
	if d := l.nodes[0].part.GRES; len(d) != 1 || !d[0].Index.Has(3) || d[0].Index.Len() != 1 {
		t.Errorf("devices %+v, want GPU 3, which is free", d)
	}
	two := one
	two.Tasks = 2
	for _, tt := range []struct {
		name    string
		change  func(*api.StepRequest)
		waiting bool
	}{
		{"two CPUs are not free", func(*api.StepRequest) {}, true},
		{"shared", func(r *api.StepRequest) { r.Overlap = true }, false},
		{"no memory requested", func(r *api.StepRequest) {
			r.Tasks = 1
			r.Memory = job.Memory{}
		}, false},
		{"memory for a GPU", func(r *api.StepRequest) {
			r.Tasks = 1
			r.Memory = job.Memory{Per: job.MemoryPerGPU, MB: 300}
		}, false},
		{"too much for a GPU", func(r *api.StepRequest) {
			r.Tasks = 1
			r.Memory = job.Memory{Per: job.MemoryPerGPU, MB: 301}
		}, true},
		{"there are two on the other node", func(r *api.StepRequest) {
			r.Nodes = nil
			r.GRES = job.GRESRequest{}
			r.Tasks = 1
			r.CPUsPerTask = 2
		}, false},
	} {
		req := two
		tt.change(&req)
		if _, busy, err := layoutStep(c.Snapshot(), j, &req); err != nil || (busy != "") != tt.waiting {
			t.Errorf("%s: busy %q, err %v, want waiting %v", tt.name, busy, err, tt.waiting)
		}
	}
}

func TestLayout_DistributesGPUsOnce(t *testing.T) {
	const nodes = 1000
	c := newCore(t)
	cluster := *c.Snapshot().Cluster()
	node := cluster.Nodes[0]
	cluster.Nodes = nil
	for i := range nodes {
		node.ID = 0
		node.Name = fmt.Sprint("n", i+1)
		cluster.Nodes = append(cluster.Nodes, node)
	}
	c.Configure(t, cluster)
	j := newRunningJob(c)
	req := &api.StepRequest{}
	req.GRES.PerJob = gres.Spec{{Name: "gpu", Count: nodes + 1}}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	l, _, err := layoutStep(c.Snapshot(), j, req)
	runtime.ReadMemStats(&after)
	if err != nil || len(l.nodes) != nodes || l.nodes[0].gpus() != 2 || l.nodes[nodes-1].gpus() != 1 {
		t.Fatalf("not two GPUs on the first node and one on the last: %v", err)
	}
	if each := (after.TotalAlloc - before.TotalAlloc) / nodes; each > 8000 {
		t.Errorf("allocated %d bytes per node, want at most 8000", each)
	}
}

func TestAssignGRES_WholeGPUsBeforeSlices(t *testing.T) {
	share := &job.Share{GRES: []job.GRESShare{{Name: "gpu", Type: "1g.10gb", Count: 7}, {Name: "gpu", Type: "a100", Count: 2}}}
	for request, want := range map[string]string{
		"gpu:2":         "gpu:a100:2",
		"gpu:3":         "gpu:1g.10gb:1,gpu:a100:2",
		"gpu:1g.10gb:2": "gpu:1g.10gb:2",
	} {
		spec, err := gres.ParseSpec(request)
		if err != nil {
			t.Fatal(err)
		}
		l := &stepLayout{req: &api.StepRequest{}, gres: job.GRESRequest{PerNode: spec}}
		n := &stepNode{share: share}
		if err := l.assignGRES(n); err != nil {
			t.Fatal(err)
		}
		var got gres.Spec
		for _, d := range n.part.GRES {
			got = append(got, gres.Item{Name: d.Name, Type: d.Type, Count: d.Count})
		}
		if got.String() != want {
			t.Errorf("--gres=%s: got %s, want %s", request, got, want)
		}
	}
}

func TestLayout_BroadcastSkipsSpares(t *testing.T) {
	c := newCore(t)
	j := newRunningJob(c)
	j.Alloc.Nodes[1].Spare = true
	j.Alloc.Nodes[1].Staging = true
	l, busy, err := layoutStep(c.Snapshot(), j, api.NewCopyRequest(j.ID, nil))
	if err != nil || busy != "" {
		t.Fatalf("got the error %v and the wait %q", err, busy)
	}
	if got, want := formatLayout(l), "n1:[0]/4"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

// The job of newRunningJob has requested no GPUs, like one that got them through --exclusive.
func TestLayout_StepUsesGPUsOfExclusiveNodeWithoutHoldingThem(t *testing.T) {
	c := newCore(t)
	oneGPU := job.GRESRequest{PerNode: gres.Spec{{Name: "gpu", Count: 1}}}
	for _, tt := range []struct {
		name         string
		job          job.GRESRequest
		req          api.StepRequest
		usable, held uint64
	}{
		{name: "default", usable: 2},
		{name: "exact", req: api.StepRequest{Exact: true}, usable: 2},
		{name: "--gres=none", req: api.StepRequest{NoGRES: true}},
		{name: "the step asks", req: api.StepRequest{GRES: oneGPU}, usable: 1, held: 1},
		{name: "the job asks", job: oneGPU, usable: 1, held: 1},
		{name: "external launcher", req: api.StepRequest{AllGRES: true}, usable: 2, held: 2},
	} {
		j := newRunningJob(c)
		j.Request.GRES = tt.job
		tt.req.Relative = -1
		l, _, err := layoutStep(c.Snapshot(), j, &tt.req)
		if err != nil {
			t.Fatalf("%s: %v", tt.name, err)
		}
		n := &l.nodes[0]
		if usable := countWhole(l.usableGRES(j, n), gres.GPU); usable != tt.usable || n.gpus() != tt.held {
			t.Errorf("%s: the step can use %d GPUs and holds %d, want %d and %d", tt.name, usable, n.gpus(), tt.usable, tt.held)
		}
	}
}

func TestChooseNodes_ShortlistChangesNoChoice(t *testing.T) {
	c := handlertest.NewFromConfig(t, "name = 't'\n[[controller]]\nname = 'c'\n[[node]]\nnames = 'n[1-6]'\ncpus = 4\nmemory = 400\nmem_spec = 0\n", admit.Methods())
	random := rand.New(rand.NewPCG(1, 0))
	rarely := func() bool { return random.IntN(8) == 0 }
	j := newRunningJob(c)
	j.ID, _ = c.Submit(t, 1000, nil)
	for i := range j.Alloc.Nodes {
		j.Alloc.Nodes[i].GRES = nil
		j.Alloc.Nodes[i].Cores = bitset.Of(0, 1, 2, 3)
	}
	j.Alloc.Partition = c.Snapshot().Job(j.ID).Request.Partitions[0]
	j.Alloc.BatchNode = j.Alloc.Nodes[0].Node
	j.Alloc.CPUs = 24
	j.Alloc.MemoryMB = 2400
	id := j.ID
	c.MustApply(t, &state.Start{Job: id, Task: job.NoTask, Alloc: *j.Alloc, Limit: 10, Revision: c.Snapshot().Job(id).Revision})
	for round := range 10_000 {
		j := newRunningJob(c)
		j.ID = id
		if round%100 == 0 { // moves the start of the search
			c.MustApply(t, &state.StepCreate{Job: id, Step: job.Step{Overlap: true, Nodes: []job.NodeID{j.Alloc.Nodes[random.IntN(6)].Node}, Parts: []job.StepPart{{Tasks: 1}}}})
		}
		req := &api.StepRequest{MinNodes: random.Uint32N(3), MaxNodes: random.Uint32N(4), Tasks: random.Uint32N(4), CPUsPerTask: random.Uint32N(4),
			Relative: -1, Overlap: rarely(), Overcommit: rarely()}
		if rarely() {
			req.Relative = random.Int32N(7)
		}
		for i := range j.Alloc.Nodes {
			s := &j.Alloc.Nodes[i]
			s.CPUs -= random.Uint32N(3)
			s.Failed = rarely()
			s.Leaving = rarely()
			s.Spare = i == 5 && rarely()
			switch random.IntN(12) {
			case 0:
				req.Nodes = append(req.Nodes, s.Name)
			case 1:
				req.Exclude = append(req.Exclude, s.Name)
			}
			if random.IntN(3) == 0 {
				j.Attempt.Steps = append(j.Attempt.Steps, job.Step{State: job.Running, Nodes: []job.NodeID{s.Node}, Parts: []job.StepPart{{CPUs: 2}}})
			}
		}
		got, want := &stepLayout{req: req}, &stepLayout{req: req}
		gotErr, wantErr := got.chooseNodes(c.Snapshot(), j), want.chooseAmong(c.Snapshot(), j, nil)
		if fmt.Sprint(gotErr) != fmt.Sprint(wantErr) || wantErr == nil && formatLayout(got) != formatLayout(want) {
			t.Fatalf("%+v: got %s, %v; want %s, %v", req, formatLayout(got), gotErr, formatLayout(want), wantErr)
		}
	}
}
