package inventory

import (
	"fmt"
	"strings"
	"testing"

	"muster/conf/settings"
	"muster/gres"
	"muster/gres/gpumon"
)

func TestGPUs(t *testing.T) {
	mig := twoCards(t, "0x030200", "0x10de",
		gpumon.Device{BusID: "0000:00:00.0", Slices: []gpumon.Slice{{UUID: "MIG-a", Profile: "1c"}, {UUID: "MIG-b", Profile: "1c"}}})
	for _, c := range []struct {
		name     string
		found    *Inventory
		declared []gres.Device
		want     string // number, address and GRES devices of each GPU
	}{
		{"MIG", mig, nil, "0 0000:00:00.0 gpu[0 1]; 1 0000:01:00.0 gpu[2]"},
		{"reordered", twoCards(t, "0x030200", "0x10de"),
			[]gres.Device{{Name: "gpu", File: "/dev/nvidia1"}, {Name: "gpu", Index: 1, File: "/dev/nvidia0"}},
			"1 0000:01:00.0 gpu[0]; 0 0000:00:00.0 gpu[1]"},
		{"renamed and partly declared", twoCards(t, "0x120000", "0x19e5"),
			[]gres.Device{{Name: "fpga"}, {Name: "npu", File: "/dev/davinci1"}}, "1 0000:01:00.0 npu[0]"},
		{"not detected", &Inventory{}, []gres.Device{{Name: "gpu"}, {Name: "gpu", Index: 1}}, "0  gpu[0]; 1  gpu[1]"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var got []string
			for _, gpu := range c.found.WithConfig(&settings.Node{Devices: c.declared}).GPUs() {
				var indexes []uint32
				for _, d := range gpu.Devices {
					indexes = append(indexes, d.Index)
				}
				got = append(got, fmt.Sprintf("%d %s %s%v", gpu.Number, gpu.BusID, gpu.GRES, indexes))
			}
			if text := strings.Join(got, "; "); text != c.want {
				t.Errorf("got %s, want %s", text, c.want)
			}
		})
	}
}
