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

func TestRoomOfANode(t *testing.T) {
	n := &partition.Node{Declared: partition.Shape{CPUs: 8, MemoryMB: 100}}
	n.Gres.Devices = []gres.Device{{Name: "gpu", Type: "h100"}, {Name: "gpu", Type: "h100", Index: 1}, {Name: "tpu", Cores: bitset.Of(1)}}
	other := &partition.Node{Gres: gres.Inventory{Devices: []gres.Device{{Name: "gpu", Type: "a100"}}}}
	f := &fragments{snap: state.New().Snapshot(), fleet: demand.NewFleet(slices.Values([]*partition.Node{other, n}))}
	r, ok := f.room(n)
	if !ok || r.CPUs != 8 || r.Memory != 100 || r.Type != 1 || len(r.Free) != 2 || r.Free[1] != gres.Whole {
		t.Errorf("room %+v, %v", r, ok)
	}
	n.Gres.Devices = n.Gres.Devices[2:]
	if r, ok := f.room(n); ok {
		t.Errorf("a node without GPUs is %+v", r)
	}
}
