package sim

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"muster/gres"
	"muster/job"
	"muster/partition"
	"muster/sched/sim/trace"
)

// wants is a request of one task.
func wants(cpus uint16, devices ...gres.Item) job.Request {
	return job.Request{Size: job.Size{Tasks: 1, CPUsPerTask: cpus}, Gres: job.GresRequest{PerNode: devices}, Memory: job.Memory{Per: job.MemoryPerNode, MB: 1}}
}

func gpus(n uint64) gres.Item   { return gres.Item{Name: "gpu", Count: n} }
func shards(n uint64) gres.Item { return gres.Item{Name: gres.Shard, Count: n} }

func gpuNode(name string, cpus int64, gpus int, model string) trace.GPUNode {
	return trace.GPUNode{Name: name, CPU: cpus * 1000, MiB: 1000, GPUs: gpus, Model: model}
}

// sharded is a cluster whose GPUs have ten shards each.
func sharded(nodes ...trace.GPUNode) partition.Cluster {
	c := GPUCluster(nodes)
	for i := range c.Nodes {
		c.Nodes[i].Gres.Counts = []gres.Item{shards(uint64(10 * nodes[i].GPUs))}
	}
	return c
}

// In each case a job is left over if all take the first node that has room.
func TestPackingLeavesRoomForTheJobsToCome(t *testing.T) {
	ofJob := wants(8)
	ofJob.Gres.PerJob = gres.Spec{gpus(1)}
	small := wants(4, gpus(1))
	unequal := []trace.GPUNode{gpuNode("n1", 8, 2, "a"), gpuNode("n2", 16, 2, "a")}
	for name, c := range map[string]struct {
		cluster partition.Cluster
		jobs    []job.Request
	}{
		"no GPU is left without CPUs": {GPUCluster(unequal), []job.Request{wants(8, gpus(1)), small, small, small}},
		"nor with --gpus":             {GPUCluster(unequal), []job.Request{ofJob, small, small, small}},
		"nor by a job without GPUs":   {GPUCluster(unequal), []job.Request{wants(8), small, small, small, small}},
		"a type that is named is left to those who name it": {GPUCluster([]trace.GPUNode{gpuNode("n1", 8, 1, "a"), gpuNode("n2", 8, 1, "b")}),
			[]job.Request{small, wants(4, gres.Item{Name: "gpu", Type: "a", Count: 1})}},
		"shards leave rests that others ask for": {sharded(gpuNode("n1", 64, 2, "a")),
			[]job.Request{wants(1, shards(4)), wants(1, shards(4)), wants(1, shards(6)), wants(1, shards(6))}},
	} {
		started, err := Fill(c.cluster, [][]job.Request{c.jobs})
		if err != nil || len(started) != len(c.jobs) || slices.Contains(started, false) {
			t.Errorf("%s: started %v, error %v", name, started, err)
		}
	}
}

func TestWeightGoesBeforePacking(t *testing.T) {
	c := GPUCluster([]trace.GPUNode{gpuNode("n1", 8, 1, "a"), gpuNode("n2", 8, 1, "b")})
	c.Nodes[1].Weight = 9
	started, err := Fill(c, [][]job.Request{{wants(1, gpus(1)), wants(1, gres.Item{Name: "gpu", Type: "a", Count: 1})}, {wants(1, gpus(1))}})
	if want := []bool{true, false, true}; err != nil || !slices.Equal(started, want) {
		t.Errorf("started %v, want %v; error %v", started, want, err)
	}
}

// timed is a job that runs to its limit; times are minutes.
func timed(submit, run int64, r job.Request) trace.Job {
	j := asked(submit*60, run*60, run*60, 1)
	j.Request = &r
	return j
}

// Counted in shards there is room for the last job beside the promise, but only on the GPU that is promised.
func TestShardsLeaveAPromisedGPUAlone(t *testing.T) {
	r := run(t, sharded(gpuNode("n1", 64, 3, "a")), []trace.Job{
		timed(0, 100, wants(1, shards(7))), timed(1, 100, wants(1, shards(7))), timed(2, 8, wants(1, shards(5))),
		timed(3, 10, wants(1, gpus(1))), timed(4, 100, wants(1, shards(5))),
	}, Options{})
	if got := starts(r); got[3] != 10*60 || got[4] != 20*60 {
		t.Errorf("starts %v, want the whole GPU at minute 10 and the last job at minute 20", got)
	}
}

// Whatever packing does, with the grid or without: state takes each start, all jobs run, and
// without shards no promise moves.
func TestPackingIsSound(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := Setup{Cluster: sharded(gpuNode("n1", 8, 2, "a"), gpuNode("n2", 16, 4, "b"), gpuNode("n3", 8, 4, "a")), Budget: Budget()}
		s.Cluster.Nodes[2].Gres.Counts = rapid.SampledFrom([][]gres.Item{nil, {shards(16)}}).Draw(t, "shards of n3")
		s.Budget.GridNodes = rapid.IntRange(0, 1).Draw(t, "grid")
		kinds := [][]gres.Item{nil, {gpus(1)}, {gpus(2)}, {gpus(4)}, {{Name: "gpu", Type: "a", Count: 1}}}
		shared := rapid.Bool().Draw(t, "shared")
		if shared {
			kinds = append(kinds, []gres.Item{shards(3)}, []gres.Item{shards(7)})
		}
		var w trace.Workload
		for i := range rapid.Int64Range(1, 40).Draw(t, "jobs") {
			r := wants(rapid.Uint16Range(1, 8).Draw(t, "cpus"), rapid.SampledFrom(kinds).Draw(t, "devices")...)
			if rapid.IntRange(0, 9).Draw(t, "exclusive") == 9 {
				r.Place.Sharing = job.Exclusive
			}
			w.Jobs = append(w.Jobs, timed(i/3, rapid.Int64Range(1, 20).Draw(t, "run"), r))
		}
		s.Tasks, _ = Tasks(&w, &s.Cluster, Options{})
		r, err := Run(&s)
		if err != nil {
			t.Fatal(err)
		}
		if r.Unstart+r.Refused > 0 || !shared && r.Delays > 0 {
			t.Fatalf("%d jobs never started, %d starts refused, %d promises moved", r.Unstart, r.Refused, r.Delays)
		}
	})
}
