package demand

import (
	"slices"
	"testing"

	"muster/gres"
	"muster/job"
	"muster/partition"
)

// twoTypes returns a fleet of one node with an A100 in four shards and one with an H100 and the
// feature "new".
func twoTypes() *Fleet {
	return NewFleet(slices.Values([]*partition.Node{
		{GRES: gres.Inventory{Devices: []gres.Device{{Name: "gpu", Type: "a100"}}, Counts: []gres.Item{{Name: gres.Shard, Count: 4}}}},
		{GRES: gres.Inventory{Devices: []gres.Device{{Name: "gpu", Type: "h100"}}}, Features: []string{"new"}},
	}))
}

func gpus(n uint64) gres.Spec { return gres.Spec{{Name: "gpu", Count: n}} }

func TestDemand(t *testing.T) {
	cases := []struct {
		name string
		q    job.Request
		want gres.Demand
	}{
		{"CPUs only", job.Request{Size: job.Size{Tasks: 4, CPUsPerTask: 2}}, gres.Demand{CPUs: 8, Share: gres.WholeDevice}},
		{"by node, with a type", job.Request{GRES: job.GRESRequest{PerNode: gres.Spec{{Name: "gpu", Type: "a100", Count: 2}, {Name: "nvme", Count: 5}}}},
			gres.Demand{CPUs: 1, Count: 2, Share: gres.WholeDevice, Types: 1}},
		{"by task", job.Request{Size: job.Size{Tasks: 3}, GRES: job.GRESRequest{PerTask: gres.Spec{{Name: "gpu", Count: 2}}}}, gres.Demand{CPUs: 3, Count: 6, Share: gres.WholeDevice}},
		{"of several nodes, one node's part", job.Request{Size: job.Size{MinNodes: 2, Tasks: 8, TasksPerNode: 4}, GRES: job.GRESRequest{PerNode: gres.Spec{{Name: "gpu", Count: 4}}}},
			gres.Demand{CPUs: 4, Count: 4, Share: gres.WholeDevice}},
		{"memory by GPU", job.Request{Memory: job.Memory{Per: job.MemoryPerGPU, MB: 100}, GRES: job.GRESRequest{PerJob: gres.Spec{{Name: "gpu", Count: 3}}}},
			gres.Demand{CPUs: 1, Memory: 300, Count: 3, Share: gres.WholeDevice}},
		{"GPUs of the job are dealt to its nodes", job.Request{Size: job.Size{MinNodes: 4}, GRES: job.GRESRequest{PerJob: gpus(16), CPUsPerGPU: 3}},
			gres.Demand{CPUs: 12, Count: 4, Share: gres.WholeDevice}},
		{"two lists of the same GPUs", job.Request{GRES: job.GRESRequest{PerJob: gpus(2), PerNode: gpus(2)}}, gres.Demand{CPUs: 1, Count: 2, Share: gres.WholeDevice}},
		{"shards", job.Request{GRES: job.GRESRequest{PerNode: gres.Spec{{Name: gres.Shard, Count: 3}}}}, gres.Demand{CPUs: 1, Count: 1, Share: 750}},
		{"a type by a feature", job.Request{GRES: job.GRESRequest{PerNode: gpus(1)}, Placement: job.Placement{Constraint: "new"}},
			gres.Demand{CPUs: 1, Count: 1, Share: gres.WholeDevice, Types: 2}},
	}
	for _, c := range cases {
		if got := twoTypes().Demand(&c.q); got != c.want {
			t.Errorf("%s: %+v, want %+v", c.name, got, c.want)
		}
	}
}

func TestDemand_AcceleratorNames(t *testing.T) {
	f := NewFleet(slices.Values([]*partition.Node{
		{GRES: gres.Inventory{Devices: []gres.Device{{Name: "gpu"}}}},
		{GRES: gres.Inventory{Devices: []gres.Device{{Name: "npu", Linked: true}}}},
	}))
	for name, want := range map[string]uint64{"gpu": 1, "npu": 2} {
		if a := f.Demand(&job.Request{GRES: job.GRESRequest{PerNode: gres.Spec{{Name: name, Count: 1}}}}); a.Count != 1 || a.Types != want {
			t.Errorf("%s: %+v, want one of types %b", name, a, want)
		}
	}
}

func TestMix_IgnoresCPUJobs(t *testing.T) {
	mix := twoTypes().Mix(slices.Values([]*job.Request{{}, {}, {GRES: job.GRESRequest{PerNode: gpus(1)}}, {GRES: job.GRESRequest{PerNode: gpus(2)}}}), &partition.Policy{})
	if got := mix.Fragmentation(&gres.NodeFree{CPUs: 8, Free: []int32{gres.WholeDevice, 0}}); got != gres.WholeDevice*5/9 {
		t.Errorf("fragmentation of one free GPU is %d thousandths, want 5/9: the two-GPU request has weight 5, the other 4", got)
	}
}
