package steps

import (
	"fmt"
	"testing"

	"muster/api"
	"muster/api/pb"
	"muster/internal/bitset"
	"muster/job"
	"muster/noded/host/inventory"
)

// Two tasks share four GPUs of two types. The first two GPUs are near core 1, the others near core
// 0.
func TestAssignedDevices(t *testing.T) {
	v := &inventory.Inventory{}
	for i := range 4 {
		v.Devices = append(v.Devices, inventory.Device{Name: "gpu", Index: uint32(i), CPUs: bitset.Of(1 - i/2)})
	}
	runner := &Runner{}
	runner.cfg.Inventory = func() *inventory.Inventory { return v }
	devices := []job.GRESShare{{Name: "gpu", Type: "a", Index: bitset.Of(0, 1)}, {Name: "gpu", Type: "b", Index: bitset.Of(2, 3)}}
	two := []job.GRESShare{{Name: "gpu", Count: 2}}
	for name, c := range map[string]struct {
		perTask []job.GRESShare
		bind    string
		cores   [2]binding
		want    string
	}{
		"of any type":      {perTask: two, want: "[0 1] [2 3]"},
		"one of each type": {perTask: []job.GRESShare{{Name: "gpu", Type: "a", Count: 1}, {Name: "gpu", Type: "b", Count: 1}}, want: "[0 2] [1 3]"},
		"by a map":         {bind: "map_gpu:3,0", want: "[3] [0]"},
		"near its cores":   {perTask: two, cores: [2]binding{{cores: bitset.Of(0)}, {cores: bitset.Of(1)}}, want: "[2 3] [0 1]"},
	} {
		st := &step{runner: runner, grant: &api.Grant{GPUBind: c.bind}, nodeGrant: &api.GrantNode{Devices: devices, PerTask: c.perTask}, bindings: c.cores[:]}
		if acked := fmt.Sprint((&task{step: st}).assignedDevices("gpu"), (&task{step: st, local: 1}).assignedDevices("gpu")); acked != c.want {
			t.Errorf("%s: %s, want %s", name, acked, c.want)
		}
	}
}

func TestAscendChipsOfOneNamespaceAreSelectedByPosition(t *testing.T) {
	for _, c := range []struct{ name, file, wantDenied, wantVariable string }{
		{"npu", "/dev/davinci", "[]", "ASCEND_RT_VISIBLE_DEVICES=1"},
		{"gpu", "/dev/nvidia", "[/dev/nvidia1]", "CUDA_VISIBLE_DEVICES=0"},
	} {
		inv := &inventory.Inventory{}
		for i := range uint32(4) {
			inv.Devices = append(inv.Devices, inventory.Device{Name: c.name, Index: i, File: fmt.Sprint(c.file, i)})
		}
		shared := []*pb.AllocatedGres{{Name: c.name, Index: []uint32{1, 3}}}
		open := addAscendChips(inv, []*pb.AllocatedGres{{Name: c.name, Index: []uint32{3}}}, shared)
		denied := fmt.Sprint(inv.DeniedToStep(shared, open))
		variables := inv.VisibleEnv(open, func(_ string, index int) bool { return index == 3 }, true)
		if denied != c.wantDenied || variables[0] != c.wantVariable {
			t.Errorf("%s: denied %s and set %q, want %s and %s", c.name, denied, variables, c.wantDenied, c.wantVariable)
		}
		if open := addAscendChips(inv, nil, shared); len(open) > 0 {
			t.Errorf("%s: a step without devices may open %v", c.name, open)
		}
	}
}
