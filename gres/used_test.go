package gres

import (
	"testing"

	"muster/internal/bitset"
)

func TestUsedDetail(t *testing.T) {
	for d, want := range map[Device]string{
		{File: "f"}:                      "",
		{Type: "t"}:                      "",
		{File: "f", Type: "t"}:           "IDX:0",
		{File: "f", Type: "t", Index: 1}: "IDX:N/A",
		{File: "f", Cores: bitset.Of(0)}: "IDX:0",
	} {
		d.Name = "gpu"
		v := Inventory{Devices: []Device{d}}
		if got := v.UsedDetail(Item{Name: "gpu", Type: d.Type}, map[string]*bitset.Set{"gpu": bitset.Of(0, 2)}); got != want {
			t.Errorf("%+v: %q, want %q", d, got, want)
		}
	}
}
