package containerize

import (
	"fmt"
	"reflect"
	"testing"

	"muster/api/pb"
	"muster/noded/container"
	"muster/noded/host/inventory"
)

func TestJobDevices(t *testing.T) {
	inv := &inventory.Inventory{Devices: []inventory.Device{
		{Name: "gpu", Index: 0, File: "/dev/nvidia0"},
		{Name: "gpu", Index: 1, File: "/dev/nvidia-caps/nvidia-cap21", Parent: "/dev/nvidia1", UUID: "MIG-1"},
		{Name: "counted", Index: 0},
	}}
	got := jobDevices(inv, &pb.NodeResources{Devices: []*pb.AllocatedGres{
		{Name: "gpu", Index: []uint32{1}},
		{Name: "counted", Index: []uint32{0}},
	}})
	want := container.Devices{
		Granted: []container.Device{
			{Name: "gpu", Index: 1, UUID: "MIG-1", Files: []string{"/dev/nvidia-caps/nvidia-cap21", "/dev/nvidia1"}},
			{Name: "counted", Files: []string{}}, // a CDI specification can describe it by index
		},
		Denied: []string{"/dev/nvidia0"},
	}
	for instance := 1; instance < 15; instance++ { // those that may yet be created
		want.Denied = append(want.Denied, fmt.Sprint("/dev/nvidia-caps/nvidia-cap", 21+9*instance))
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
