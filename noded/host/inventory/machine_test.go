package inventory

import (
	"testing"

	"muster/api/pb"
	"muster/internal/bitset"
	"muster/noded/host/cgroup"
	"muster/noded/host/processors"
)

func TestWithin(t *testing.T) {
	host := &Inventory{MemoryMB: 4096}
	for id := range 8 { // two sockets of two cores of two threads
		host.Machine = append(host.Machine, processors.CPU{ID: id, Core: id / 2, Socket: id / 4})
	}
	for name, tc := range map[string]struct {
		allowance cgroup.Allowance
		cpus      int
		memoryMB  uint64
		firstCore string
	}{
		"no limits":         {cgroup.Allowance{}, 8, 4096, "0-1"},
		"generous limits":   {cgroup.Allowance{Quota: 64, MemoryMB: 9999}, 8, 4096, "0-1"},
		"cpuset":            {cgroup.Allowance{CPUs: bitset.Range(4, 8), Quota: 4, MemoryMB: 1024}, 4, 1024, "4-5"},
		"quota pins no CPU": {cgroup.Allowance{Quota: 3}, 3, 4096, ""},
	} {
		inv, err := host.Within(tc.allowance)
		if err != nil {
			t.Fatal(err)
		}
		list, err := inv.CPUList(&pb.NodeResources{Cores: []uint32{0}})
		if err != nil || inv.Shape.CPUs() != tc.cpus || inv.MemoryMB != tc.memoryMB || list != tc.firstCore || inv.HasOnlyQuota() != (list == "") {
			t.Errorf("%s: got %v and %d MB, with core 0 on CPUs %q (%v)", name, inv.Shape, inv.MemoryMB, list, err)
		}
		if got, want := inv.Message().IsLimited, tc.cpus < 8; got != want {
			t.Errorf("%s: IsLimited = %t, want %t", name, got, want)
		}
	}
}
