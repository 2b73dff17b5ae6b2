package state

import (
	"testing"

	"muster/accounting"
)

// Retention cutoffs never move backward, whatever a later command says.
func TestWhatIsKeptOnlyShrinks(t *testing.T) {
	w := newWorld(t)
	w.must(&Retain{From: accounting.Kept{Jobs: 100, Events: 50}})
	w.must(&Retain{From: accounting.Kept{Jobs: 70, Steps: 90}})
	w.refuse(Invalid, &Retain{From: accounting.Kept{Usage: w.now + 3600_000}})
	if got, want := w.m.Snapshot().Kept(), (accounting.Kept{Jobs: 100, Steps: 90, Events: 50}); got != want {
		t.Errorf("retention = %+v, want %+v", got, want)
	}
}
