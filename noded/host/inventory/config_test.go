package inventory

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"

	"muster/api/pb"
	"muster/conf/settings"
	"muster/gres"
	"muster/gres/gpumon"
)

// twoCards returns the inventory detected on a node with two PCI devices of the given class and
// vendor.
func twoCards(t *testing.T, class, vendor string, nvidia ...gpumon.Device) *Inventory {
	sys := fstest.MapFS{}
	for i := range 2 {
		for name, text := range map[string]string{"class": class, "vendor": vendor, fmt.Sprint("drm/renderD", 128+i): ""} {
			sys[fmt.Sprintf("bus/pci/devices/0000:0%d:00.0/%s", i, name)] = &fstest.MapFile{Data: []byte(text)}
		}
	}
	inv := &Inventory{}
	if err := inv.detectGPUs(sys, nvidia); err != nil {
		t.Fatal(err)
	}
	return inv
}

func TestWithConfig_MatchesConfiguredDevice(t *testing.T) {
	mig := twoCards(t, "0x030200", "0x10de",
		gpumon.Device{BusID: "0000:00:00.0", Slices: []gpumon.Slice{{UUID: "MIG-a", Profile: "1c", File: "cap"}, {UUID: "MIG-b", Profile: "1c", File: "cap"}}},
		gpumon.Device{BusID: "0000:01:00.0", File: "/dev/nvidia1", Model: "A100", UUID: "GPU-c"})
	for _, c := range []struct {
		found            *Inventory
		declared         gres.Device
		denied, variable string // variable is the value without device restrictions
	}{
		{twoCards(t, "0x120000", "0x1002"), gres.Device{Name: "gpu", File: "/dev/dri/renderD129"}, "/dev/dri/renderD128", "ROCR_VISIBLE_DEVICES=1"},
		{twoCards(t, "0x120000", "0x19e5"), gres.Device{Name: "npu", File: "/dev/davinci0"}, "/dev/davinci1", "ASCEND_RT_VISIBLE_DEVICES=0"},
		{twoCards(t, "0x120000", "0xcabc"), gres.Device{Name: "mlu"}, "/dev/cambricon_dev1", "MLU_VISIBLE_DEVICES=0"},
		{twoCards(t, "0x0b4000", "0x1d94"), gres.Device{Name: "dcu"}, "/dev/dri/renderD129", "HIP_VISIBLE_DEVICES=0"},
		{mig, gres.Device{Name: "gpu", Type: "1c"}, "/dev/nvidia1", "CUDA_VISIBLE_DEVICES=MIG-a"},
		{mig, gres.Device{Name: "gpu"}, "cap /dev/nvidia0", "CUDA_VISIBLE_DEVICES=GPU-c"},
		{mig, gres.Device{Name: "gpu", Type: "a100"}, "cap /dev/nvidia0", "CUDA_VISIBLE_DEVICES=GPU-c"},
	} {
		earlier := c.found.WithConfig(&settings.Node{Devices: []gres.Device{{Name: "tpu", File: "/dev/gone"}}})
		inv := earlier.WithConfig(&settings.Node{Devices: []gres.Device{c.declared}})
		held := []*pb.AllocatedGres{{Name: c.declared.Name, Count: 1, Index: []uint32{0}}}
		denied := strings.Join(inv.DeniedToJob(&pb.NodeResources{Devices: held}), " ")
		variable := strings.Join(inv.VisibleEnv(held, nil, false), " ")
		if denied != c.denied || variable != c.variable {
			t.Errorf("%v: got %s with %s denied, want %s with %s denied", c.declared, variable, denied, c.variable, c.denied)
		}
	}
}
