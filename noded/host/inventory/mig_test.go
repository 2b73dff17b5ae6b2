package inventory

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"muster/api/pb"
)

func TestMIG_JobOpensOnlyItsInstances(t *testing.T) {
	old := capabilityFormat
	t.Cleanup(func() { capabilityFormat = old })
	capabilityFormat = filepath.Join(t.TempDir(), "nvidia-cap%d")
	file := func(minor int) string { return fmt.Sprintf(capabilityFormat, minor) }
	// GPU instance 1 has two compute instances, and GPU instance 2 has one.
	existing := []int{12, 13, 14, 21, 22}
	for _, minor := range existing {
		if err := os.WriteFile(file(minor), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	inv := &Inventory{}
	for i, minor := range []int{13, 14, 21} {
		inv.Devices = append(inv.Devices, Device{Name: "gpu", Index: uint32(i), File: file(minor), Parent: "/dev/nvidia0", Instance: minor / 9})
	}
	for _, tt := range []struct {
		held []uint32
		want []int
	}{{nil, nil}, {[]uint32{0}, []int{12, 13}}, {[]uint32{1}, []int{12, 14}}, {[]uint32{2}, []int{21, 22}}, {[]uint32{1, 2}, []int{12, 14, 21, 22}}} {
		denied := inv.DeniedToJob(&pb.NodeResources{Devices: []*pb.AllocatedGres{{Name: "gpu", Index: tt.held}}})
		candidates := existing
		if slices.Equal(tt.held, []uint32{0}) { // instances that may yet be created
			candidates = append([]int{3, 15, 30}, existing...)
		}
		open := slices.DeleteFunc(slices.Clone(candidates), func(minor int) bool { return slices.Contains(denied, file(minor)) })
		if !slices.Equal(open, tt.want) {
			t.Errorf("a job with slices %v opens %v, want %v", tt.held, open, tt.want)
		}
	}
}
