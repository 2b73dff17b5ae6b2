package readmodel

import (
	"slices"
	"testing"

	"muster/gres"
	"muster/health"
	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
	"muster/sched/demand"
	"muster/state"
)

func TestFragmentation_ForNode(t *testing.T) {
	n := &partition.Node{State: partition.NodeUp, Declared: partition.Hardware{CPUs: 8, MemoryMB: 100}}
	n.GRES.Devices = []gres.Device{{Name: "gpu", Type: "h100"}, {Name: "gpu", Type: "h100", Index: 1}, {Name: "tpu", Cores: bitset.Of(1)}}
	other := &partition.Node{GRES: gres.Inventory{Devices: []gres.Device{{Name: "gpu", Type: "a100"}}}}
	snap := state.New().Snapshot()
	f := &Fragmentation{snap: snap, gpus: NewGPUs(snap, noPlan{}), fleet: demand.NewFleet(slices.Values([]*partition.Node{other, n}))}
	wantsTwo := &job.Request{GRES: job.GRESRequest{PerNode: gres.Spec{{Name: "gpu", Count: 2}}}}
	f.mix = f.fleet.Mix(slices.Values([]*job.Request{wantsTwo}), &snap.Cluster().Policy)
	if frag, free := f.ForNode(n); frag != 0 || free != 2*gres.WholeDevice {
		t.Errorf("idle node: got %d fragmented of %d free", frag, free)
	}
	lost := health.Finding{Check: health.CheckGPULost, GRES: "gpu", Indexes: []uint32{1}}
	n.Health = &health.Status{Conditions: []health.Condition{{Finding: lost, Action: health.ActionFail}}}
	if frag, free := f.ForNode(n); frag != gres.WholeDevice || free != gres.WholeDevice {
		t.Errorf("node with a lost GPU: got %d fragmented of %d free, want one each", frag, free)
	}
	n.GRES.Devices = n.GRES.Devices[2:]
	if _, free := f.ForNode(n); free != 0 {
		t.Errorf("node without GPUs: got %d free", free)
	}
}
