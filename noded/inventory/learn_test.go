package inventory

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"

	"muster/api/pb"
	"muster/gres/topo"
)

// twoCards is what a node finds that has two PCI devices of a class and a vendor.
func twoCards(t *testing.T, class, vendor string, nvidia ...topo.NVIDIAGPU) *Inventory {
	sys := fstest.MapFS{}
	for i := range 2 {
		for name, text := range map[string]string{"class": class, "vendor": vendor, fmt.Sprint("drm/renderD", 128+i): ""} {
			sys[fmt.Sprintf("bus/pci/devices/0000:0%d:00.0/%s", i, name)] = &fstest.MapFile{Data: []byte(text)}
		}
	}
	v := &Inventory{}
	if err := v.look(sys, nvidia); err != nil {
		t.Fatal(err)
	}
	return v
}

func TestAJobGetsTheDeviceThatIsDeclared(t *testing.T) {
	mig := twoCards(t, "0x030200", "0x10de",
		topo.NVIDIAGPU{Bus: "0000:00:00.0", Slices: []topo.NVIDIASlice{{UUID: "MIG-a", Profile: "1c", File: "cap"}, {UUID: "MIG-b", Profile: "1c", File: "cap"}}},
		topo.NVIDIAGPU{Bus: "0000:01:00.0", Minor: 1, Model: "A100", UUID: "GPU-c"})
	for _, c := range []struct {
		found            *Inventory
		declared         *pb.Device
		denied, variable string // the variable as it is without device rules
	}{
		{twoCards(t, "0x120000", "0x1002"), &pb.Device{Name: "gpu", File: "/dev/dri/renderD129"}, "/dev/dri/renderD128", "ROCR_VISIBLE_DEVICES=1"},
		{twoCards(t, "0x120000", "0x19e5"), &pb.Device{Name: "npu", File: "/dev/davinci0"}, "/dev/davinci1", "ASCEND_RT_VISIBLE_DEVICES=0"},
		{twoCards(t, "0x120000", "0xcabc"), &pb.Device{Name: "mlu"}, "/dev/cambricon_dev1", "MLU_VISIBLE_DEVICES=0"},
		{twoCards(t, "0x0b4000", "0x1d94"), &pb.Device{Name: "dcu"}, "/dev/dri/renderD129", "HIP_VISIBLE_DEVICES=0"},
		{mig, &pb.Device{Name: "gpu", Type: "1c"}, "/dev/nvidia1", "CUDA_VISIBLE_DEVICES=MIG-a"},
		{mig, &pb.Device{Name: "gpu", Type: "a100"}, "cap /dev/nvidia0", "CUDA_VISIBLE_DEVICES=GPU-c"},
	} {
		earlier := c.found.Learn(&pb.Welcome{Devices: []*pb.Device{{Name: "tpu", File: "/dev/gone"}}})
		v := earlier.Learn(&pb.Welcome{Devices: []*pb.Device{c.declared}})
		held := []*pb.PartDevice{{Name: c.declared.Name, Count: 1, Index: []uint32{0}}}
		denied := strings.Join(v.Denied(held), " ")
		variable := strings.Join(v.Visible(held, nil, false), " ")
		if denied != c.denied || variable != c.variable {
			t.Errorf("%v: %s and not %s, want %s and not %s", c.declared, variable, denied, c.variable, c.denied)
		}
	}
}
