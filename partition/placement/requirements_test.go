package placement

import (
	"testing"

	"pgregory.net/rapid"

	"muster/gres"
	"muster/job"
	"muster/partition"
)

func gpus(n uint64) gres.Spec { return gres.Spec{{Name: "gpu", Count: n}} }

// Jobs that stage data run only on nodes with a scratch directory, and such nodes are not
// equivalent to others.
func TestSuits_StagingNeedsScratch(t *testing.T) {
	without := NewHost(&partition.Node{NoStaging: true})
	with := NewHost(&partition.Node{Scratch: "/local"})
	plain := &job.Request{}
	copies := &job.Request{Staging: job.Staging{In: []string{"/data"}}}
	if Suits(copies, without) || !Suits(copies, with) || !Suits(plain, without) || !Suits(plain, with) {
		t.Error("Suits must reject only the staging job on the node without scratch")
	}
	if without.EquivalenceKey() == with.EquivalenceKey() {
		t.Error("nodes with and without scratch have the same equivalence key")
	}
}

// Several counts for one GRES name describe the same devices; other names are unaffected.
func TestNewRequirements_MergesGRESCounts(t *testing.T) {
	disk := gres.Item{Name: "disk", Count: 2}
	for name, c := range map[string]struct {
		asked           job.GRESRequest
		sockets         uint16
		node, task, all string
	}{
		"node and job":              {job.GRESRequest{PerNode: gpus(2), PerJob: gpus(2)}, 0, "gpu:2", "", ""},
		"task and job":              {job.GRESRequest{PerTask: gpus(1), PerJob: gpus(4)}, 0, "", "gpu:1", ""},
		"node and task":             {job.GRESRequest{PerNode: gpus(4), PerTask: gpus(2)}, 0, "gpu:4", "", ""},
		"socket alone":              {job.GRESRequest{PerSocket: gpus(1)}, 2, "gpu:2", "", ""},
		"socket gives way to job":   {job.GRESRequest{PerSocket: gpus(1), PerJob: gpus(4)}, 2, "", "", "gpu:4"},
		"another kind":              {job.GRESRequest{PerNode: gpus(2), PerJob: append(gpus(2), disk)}, 0, "gpu:2", "", "disk:2"},
		"one by job is of one node": {job.GRESRequest{PerJob: gpus(1)}, 0, "gpu:1", "", ""},
	} {
		r := &job.Request{GRES: c.asked, Size: job.Size{SocketsPerNode: c.sockets}}
		req := NewRequirements(r, &partition.Partition{}, &partition.Policy{})
		if req.GRES.Node.String() != c.node || req.GRES.Task.String() != c.task || req.GRES.Job.String() != c.all {
			t.Errorf("%s: by node %q, task %q, job %q; want %q, %q, %q", name, req.GRES.Node, req.GRES.Task, req.GRES.Job, c.node, c.task, c.all)
		}
	}
}

// A host can run the tasks if and only if it has at least the resources that MinFree returns.
func TestMinFree_AgreesWithCapacity(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		draw := func(name string, low, high int) int { return rapid.IntRange(low, high).Draw(t, name) }
		flag := func(name string) bool { return rapid.Bool().Draw(t, name) }
		threads := draw("threads", 1, 2)
		h := NewHost(&partition.Node{Declared: partition.Hardware{Sockets: 2, CoresPerSocket: 4, ThreadsPerCore: uint16(threads), CPUs: uint32(8 * threads), MemoryMB: 1000}})
		req := &Requirements{Tasks: draw("tasks", 0, 8), TasksPerNode: draw("per node", 0, 4), MinCPUs: draw("least cpus", 0, 9),
			TasksPerSocket: draw("per socket", 0, 2), Overcommit: flag("overcommit"), TrackMemory: flag("memory"), WholeNodes: flag("whole"), Isolated: flag("alone"), WholeCores: flag("cores")}
		req.Task = job.TaskSize{CPUs: uint32(draw("cpus per task", 1, 3)), TasksPerCore: uint16(draw("per core", 0, 2))}
		req.Task.Memory = job.Memory{Per: job.MemoryPerCPU, MB: uint64(draw("memory", 0, 200))}
		want := draw("want", 1, 6)
		free := Resources{Cores: draw("free cores", 0, 8), MemoryMB: int64(draw("free memory", -10, 1000))}
		var k NodeShare
		takes := req.Capacity(h, &free, want, &k) == want
		cores, memory, ok := req.MinFree(h, want, &k)
		if enough := ok && free.Cores >= cores && free.MemoryMB >= memory; takes != enough {
			t.Fatalf("takes %d tasks: %v; at least %d cores and %d MB (%v)", want, takes, cores, memory, ok)
		}
	})
}
