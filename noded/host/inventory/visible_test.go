package inventory

import (
	"slices"
	"testing"

	"muster/gres"
)

func TestVisibleEnv_NumbersNVIDIAGPUsByBus(t *testing.T) {
	for vendor, want := range map[gres.Vendor]string{gres.NVIDIA: "VISIBLE=0", gres.AMD: "VISIBLE=1"} {
		inv := &Inventory{Devices: []Device{
			{Name: "gpu", Index: 0, File: "/dev/gpu2", BusID: "0000:07:00.0", Vendor: vendor, Visible: "VISIBLE"},
			{Name: "gpu", Index: 1, File: "/dev/gpu0", BusID: "0000:47:00.0", Vendor: vendor, Visible: "VISIBLE"},
		}}
		isFirst := func(_ string, index int) bool { return index == 0 }
		if got := inv.VisibleEnv(allocate("gpu", 0, 1).Devices, isFirst, true); !slices.Equal(got, []string{want}) {
			t.Errorf("%v: got %q, want %s", vendor, got, want)
		}
	}
}
