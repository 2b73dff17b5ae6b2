package readmodel

import (
	"slices"
	"testing"

	"muster/gres"
	"muster/health"
	"muster/internal/bitset"
	"muster/partition"
	"muster/sched/demand"
	"muster/state"
)

func TestFragmentation_FreeResources(t *testing.T) {
	n := &partition.Node{State: partition.NodeUp, Declared: partition.Hardware{CPUs: 8, MemoryMB: 100}}
	n.GRES.Devices = []gres.Device{{Name: "gpu", Type: "h100"}, {Name: "gpu", Type: "h100", Index: 1}, {Name: "tpu", Cores: bitset.Of(1)}}
	other := &partition.Node{GRES: gres.Inventory{Devices: []gres.Device{{Name: "gpu", Type: "a100"}}}}
	f := &Fragmentation{snap: state.New().Snapshot(), fleet: demand.NewFleet(slices.Values([]*partition.Node{other, n}))}
	r, unavailable := f.freeResources(n)
	if unavailable != 0 || r.CPUs != 8 || r.Memory != 100 || r.Type != 1 || len(r.Free) != 2 || r.Free[1] != gres.WholeDevice {
		t.Errorf("got free resources %+v, %d unavailable", r, unavailable)
	}
	lost := health.Finding{Check: health.CheckGPULost, GRES: "gpu", Indexes: []uint32{1}}
	n.Health = &health.Status{Conditions: []health.Condition{{Finding: lost, Action: health.ActionFail}}}
	if r, unavailable := f.freeResources(n); r.Free[0] != gres.WholeDevice || r.Free[1] != 0 || unavailable != gres.WholeDevice {
		t.Errorf("node with a lost GPU: got %v free, %d unavailable; want one each", r.Free, unavailable)
	}
	n.GRES.Devices = n.GRES.Devices[2:]
	if r, _ := f.freeResources(n); len(r.Free) > 0 {
		t.Errorf("node without GPUs: got %+v, want none", r)
	}
}
