package sim

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"muster/conf/settings"
	"muster/gres"
	"muster/job"
	"muster/sched/sim/trace"
)

// newRequest returns a single-task request.
func newRequest(cpus uint16, devices ...gres.Item) job.Request {
	return job.Request{Size: job.Size{Tasks: 1, CPUsPerTask: cpus}, GRES: job.GRESRequest{PerNode: devices}, Memory: job.Memory{Per: job.MemoryPerNode, MB: 1}}
}

func gpus(n uint64) gres.Item   { return gres.Item{Name: "gpu", Count: n} }
func shards(n uint64) gres.Item { return gres.Item{Name: gres.Shard, Count: n} }

func gpuNode(name string, cpus int64, gpus int, model string) trace.GPUNode {
	return trace.GPUNode{Name: name, CPU: cpus * 1000, MiB: 1000, GPUs: gpus, Model: model}
}

// shardedCluster returns a cluster with ten shards per GPU.
func shardedCluster(nodes ...trace.GPUNode) settings.Cluster {
	c := GPUCluster(nodes)
	for i := range c.Nodes {
		c.Nodes[i].GRES.Counts = []gres.Item{shards(uint64(10 * nodes[i].GPUs))}
	}
	return c
}

// In each case, first-fit placement would leave one job unable to start.
func TestPacking_AvoidsFragmentation(t *testing.T) {
	ofJob := newRequest(8)
	ofJob.GRES.PerJob = gres.Spec{gpus(1)}
	small := newRequest(4, gpus(1))
	unequal := []trace.GPUNode{gpuNode("n1", 8, 2, "a"), gpuNode("n2", 16, 2, "a")}
	for name, c := range map[string]struct {
		cluster settings.Cluster
		jobs    []job.Request
	}{
		"no GPU is stranded without CPUs": {GPUCluster(unequal), []job.Request{newRequest(8, gpus(1)), small, small, small}},
		"same with --gpus":                {GPUCluster(unequal), []job.Request{ofJob, small, small, small}},
		"same with a CPU-only job":        {GPUCluster(unequal), []job.Request{newRequest(8), small, small, small, small}},
		"untyped jobs avoid a requested GPU type": {GPUCluster([]trace.GPUNode{gpuNode("n1", 8, 1, "a"), gpuNode("n2", 8, 1, "b")}),
			[]job.Request{small, newRequest(4, gres.Item{Name: "gpu", Type: "a", Count: 1})}},
		"shard remainders match other requests": {shardedCluster(gpuNode("n1", 64, 2, "a")),
			[]job.Request{newRequest(1, shards(4)), newRequest(1, shards(4)), newRequest(1, shards(6)), newRequest(1, shards(6))}},
	} {
		started, err := Fill(c.cluster, [][]job.Request{c.jobs})
		if err != nil || len(started) != len(c.jobs) || slices.Contains(started, false) {
			t.Errorf("%s: started %v, error %v", name, started, err)
		}
	}
}

func TestPacking_WeightTakesPrecedence(t *testing.T) {
	c := GPUCluster([]trace.GPUNode{gpuNode("n1", 8, 1, "a"), gpuNode("n2", 8, 1, "b")})
	c.Nodes[1].Weight = 9
	started, err := Fill(c, [][]job.Request{{newRequest(1, gpus(1)), newRequest(1, gres.Item{Name: "gpu", Type: "a", Count: 1})}, {newRequest(1, gpus(1))}})
	if want := []bool{true, false, true}; err != nil || !slices.Equal(started, want) {
		t.Errorf("started %v, want %v; error %v", started, want, err)
	}
}

// timedJob returns a job that runs for its whole limit. Times are in minutes.
func timedJob(submit, run int64, r job.Request) trace.Job {
	j := traceJob(submit*60, run*60, run*60, 1)
	j.Request = &r
	return j
}

// Enough shards are free for the last job, but only on the GPU promised to another job, so it must
// wait.
func TestShards_RespectPromisedGPU(t *testing.T) {
	r := run(t, shardedCluster(gpuNode("n1", 64, 3, "a")), []trace.Job{
		timedJob(0, 100, newRequest(1, shards(7))), timedJob(1, 100, newRequest(1, shards(7))), timedJob(2, 8, newRequest(1, shards(5))),
		timedJob(3, 10, newRequest(1, gpus(1))), timedJob(4, 100, newRequest(1, shards(5))),
	}, Options{})
	if got := starts(r); got[3] != 10*60 || got[4] != 20*60 {
		t.Errorf("starts %v, want the whole GPU at minute 10 and the last job at minute 20", got)
	}
}

// With or without the grid, every start must be accepted and every job must run. Without shards,
// no promise may be postponed.
func TestPacking_Invariants(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := Setup{Cluster: shardedCluster(gpuNode("n1", 8, 2, "a"), gpuNode("n2", 16, 4, "b"), gpuNode("n3", 8, 4, "a")), Budget: Budget()}
		s.Cluster.Nodes[2].GRES.Counts = rapid.SampledFrom([][]gres.Item{nil, {shards(16)}}).Draw(t, "shards of n3")
		s.Budget.GridNodes = rapid.IntRange(0, 1).Draw(t, "grid")
		kinds := [][]gres.Item{nil, {gpus(1)}, {gpus(2)}, {gpus(4)}, {{Name: "gpu", Type: "a", Count: 1}}}
		shared := rapid.Bool().Draw(t, "shared")
		if shared {
			kinds = append(kinds, []gres.Item{shards(3)}, []gres.Item{shards(7)})
		}
		var w trace.Workload
		for i := range rapid.Int64Range(1, 40).Draw(t, "jobs") {
			r := newRequest(rapid.Uint16Range(1, 8).Draw(t, "cpus"), rapid.SampledFrom(kinds).Draw(t, "devices")...)
			if rapid.IntRange(0, 9).Draw(t, "exclusive") == 9 {
				r.Placement.Sharing = job.Exclusive
			}
			w.Jobs = append(w.Jobs, timedJob(i/3, rapid.Int64Range(1, 20).Draw(t, "run"), r))
		}
		s.Tasks, _ = Tasks(&w, &s.Cluster, Options{})
		r, err := Run(&s)
		if err != nil {
			t.Fatal(err)
		}
		if r.Unstarted+r.Refused > 0 || !shared && r.Delays > 0 {
			t.Fatalf("%d jobs never started, %d starts refused, %d promises moved", r.Unstarted, r.Refused, r.Delays)
		}
	})
}
