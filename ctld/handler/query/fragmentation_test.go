package query

import (
	"slices"
	"testing"

	"muster/gres"
	"muster/internal/bitset"
	"muster/partition"
	"muster/sched/demand"
	"muster/state"
)

func TestFragmentation_FreeResources(t *testing.T) {
	n := &partition.Node{Declared: partition.Hardware{CPUs: 8, MemoryMB: 100}}
	n.GRES.Devices = []gres.Device{{Name: "gpu", Type: "h100"}, {Name: "gpu", Type: "h100", Index: 1}, {Name: "tpu", Cores: bitset.Of(1)}}
	other := &partition.Node{GRES: gres.Inventory{Devices: []gres.Device{{Name: "gpu", Type: "a100"}}}}
	f := &fragmentationModel{snap: state.New().Snapshot(), fleet: demand.NewFleet(slices.Values([]*partition.Node{other, n}))}
	r, ok := f.freeResources(n)
	if !ok || r.CPUs != 8 || r.Memory != 100 || r.Type != 1 || len(r.Free) != 2 || r.Free[1] != gres.WholeDevice {
		t.Errorf("got free resources %+v, %v", r, ok)
	}
	n.GRES.Devices = n.GRES.Devices[2:]
	if r, ok := f.freeResources(n); ok {
		t.Errorf("node without GPUs: got %+v, want none", r)
	}
}
