package timezone

import (
	"testing"
	_ "time/tzdata"
)

func TestLoadOrUTC(t *testing.T) {
	for name, want := range map[string]string{"Europe/Berlin": "Europe/Berlin", "": "UTC", "Nowhere/City": "UTC"} {
		if got := LoadOrUTC(name).String(); got != want {
			t.Errorf("LoadOrUTC(%q) = %s, want %s", name, got, want)
		}
	}
}
