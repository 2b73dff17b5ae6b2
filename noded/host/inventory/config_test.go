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
	"muster/gres/topo"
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
	return detectDevices(t, sys, nvidia)
}

func detectDevices(t *testing.T, sys fstest.MapFS, monitored []gpumon.Device) *Inventory {
	t.Helper()
	root := fstest.MapFS{}
	for name, file := range sys {
		root["sys/"+name] = file
	}
	m, err := topo.Detect(root, monitored)
	if err != nil {
		t.Fatal(err)
	}
	return new(Inventory).WithDevices(sys, m)
}

func TestCheckDeclaration_RefusesTypesThatSelectNoModel(t *testing.T) {
	for _, c := range []struct {
		models, types [2]string
		want          string // the file of the first device; "" if the declaration is refused
	}{
		{[2]string{"RTX 3090", "RTX A6000"}, [2]string{"a6000", "3090"}, "/dev/nvidia1"},
		{[2]string{"RTX 3090 Ti", "RTX 3090"}, [2]string{"3090", "3090ti"}, "/dev/nvidia1"},
		{[2]string{"A100-PCIE-40GB", "A100 80GB PCIe"}, [2]string{"a100_80gb", "40gb"}, "/dev/nvidia1"},
		{[2]string{"RTX 3090", "RTX 3090"}, [2]string{"big", "big"}, "/dev/nvidia0"},
		{[2]string{"RTX 3090", "RTX A6000"}, [2]string{"big", "small"}, ""},
		{[2]string{"RTX 3090", "RTX A6000"}, [2]string{"a6000", "a6000"}, ""},
	} {
		declared := []gres.Device{{Name: "gpu", Type: c.types[0]}, {Name: "gpu", Type: c.types[1], Index: 1}}
		inv := twoCards(t, "0x030200", "0x10de",
			gpumon.Device{BusID: "0000:00:00.0", File: "/dev/nvidia0", Model: c.models[0]},
			gpumon.Device{BusID: "0000:01:00.0", File: "/dev/nvidia1", Model: c.models[1]},
		).WithConfig(&settings.Node{Devices: declared})
		if err := inv.CheckDeclaration(declared); (err != nil) != (c.want == "") || err == nil && inv.Devices[0].File != c.want {
			t.Errorf("%v on %v: got %s, %v; want %q", c.types, c.models, inv.Devices[0].File, err, c.want)
		}
	}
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
