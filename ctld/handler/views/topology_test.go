package views

import (
	"fmt"
	"strings"
	"testing"

	"muster/gres"
	"muster/internal/bitset"
	"muster/partition"
)

func TestBuildTopology(t *testing.T) {
	for _, test := range []struct {
		name  string
		cores []int // the core near each of four GPUs
		links string
		want  string
	}{
		{"unknown", nil, "", "[gpu0 gpu1 gpu2 gpu3]"},
		{"PCIe", nil, `X PIX SYS SYS NODE
			PIX X SYS SYS NODE
			SYS SYS X NODE SYS
			SYS SYS NODE X SYS
			NODE NODE SYS SYS X`, "[(gpu0 gpu1) nic] [gpu2 gpu3]"},
		{"NVLink hides the switch", []int{0, 0, 1, 1}, `X NV4 NV2 SYS PXB
			NV4 X SYS SYS PXB
			NV2 SYS X NODE SYS
			SYS SYS NODE X SYS
			PXB PXB SYS SYS X`, "[(gpu0 gpu1 nic)] [gpu2 gpu3] {NVLink [gpu0 gpu1 gpu2] 2 4 false}"},
	} {
		t.Run(test.name, func(t *testing.T) {
			var node partition.Node
			node.GRES.NICs = []gres.NIC{{Name: "nic"}}
			for i := range 4 {
				node.GRES.Devices = append(node.GRES.Devices, gres.Device{Name: "gpu", Index: i})
			}
			for i, core := range test.cores {
				node.GRES.Devices[i].Cores = bitset.Of(core)
			}
			for text := range strings.FieldsSeq(test.links) {
				link, _ := gres.ParseLink(text)
				node.GRES.Links = append(node.GRES.Links, link)
			}

			topology := buildTopology(&node)
			var parts []string
			for _, domain := range topology.Domains {
				var members []string
				for _, branch := range domain.Branches {
					var names []string
					for _, gpu := range branch.GPUs {
						names = append(names, gpu.Name)
					}
					for _, nic := range branch.NICs {
						names = append(names, nic.Name)
					}
					if branch.Switch {
						names = []string{"(" + strings.Join(names, " ") + ")"}
					}
					members = append(members, names...)
				}
				for _, nic := range domain.NICs {
					members = append(members, nic.Name)
				}
				parts = append(parts, fmt.Sprint(members))
			}
			for _, fabric := range topology.Fabrics {
				parts = append(parts, fmt.Sprint(fabric))
			}
			if got := strings.Join(parts, " "); got != test.want {
				t.Errorf("got %s, want %s", got, test.want)
			}
		})
	}
}
