package gres

import (
	"reflect"
	"testing"

	"muster/internal/bitset"
)

func TestMerge(t *testing.T) {
	links := Links{NewLink(Self, 0), NewLink(PIX, 0), NewLink(PIX, 0), NewLink(Self, 0)}
	detected := &Inventory{Devices: []Device{{Name: "gpu", Type: "other", Index: 0, File: "/dev/a", UUID: "GPU-1", Cores: bitset.Of(1)}, {Name: "gpu", Index: 1, File: "/dev/b"}},
		NICs: []NIC{{Name: "mlx5_0"}}, Links: links}
	alone := *detected
	alone.Detected = true
	cases := []struct {
		name     string
		declared Inventory
		want     Inventory
	}{
		{"nothing declared", Inventory{}, alone},
		{"an earlier detection is replaced", Inventory{Devices: []Device{{Name: "gpu", Index: 7}}, Detected: true}, alone},
		{"one of two declared, with a type and a file", Inventory{Devices: []Device{{Name: "gpu", Type: "a100", File: "/dev/x", VisibleEnv: "V"}}},
			Inventory{Devices: []Device{{Name: "gpu", Type: "a100", File: "/dev/a", UUID: "GPU-1", Cores: bitset.Of(1), VisibleEnv: "V"}}, NICs: detected.NICs, Links: links}},
		{"more declared than detected: links are dropped", Inventory{Devices: []Device{{Name: "gpu"}, {Name: "gpu", Index: 1}, {Name: "gpu", Index: 2, File: "/dev/x"}}},
			Inventory{Devices: []Device{{Name: "gpu", File: "/dev/a", UUID: "GPU-1", Cores: bitset.Of(1)}, {Name: "gpu", Index: 1, File: "/dev/b"}, {Name: "gpu", Index: 2, File: "/dev/x"}}}},
		{"counts only", Inventory{Counts: []Item{{Name: "disk", Count: 5}}}, Inventory{Counts: []Item{{Name: "disk", Count: 5}}}},
	}
	for _, c := range cases {
		before := Inventory{Devices: append([]Device(nil), c.declared.Devices...), Counts: c.declared.Counts, Detected: c.declared.Detected}
		if got := c.declared.Merge(detected); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: %+v, want %+v", c.name, got, c.want)
		}
		if !reflect.DeepEqual(c.declared, before) {
			t.Errorf("%s: Merge modified its receiver", c.name)
		}
	}
}
