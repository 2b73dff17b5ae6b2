package state

import (
	"testing"

	"muster/accounting"
)

// Retention cutoffs never move backward, whatever a later command says.
func TestSetRetention_OnlyAdvances(t *testing.T) {
	h := newHarness(t)
	h.must(&SetRetention{From: accounting.Retention{Jobs: 100, Events: 50}})
	h.must(&SetRetention{From: accounting.Retention{Jobs: 70, Steps: 90}})
	h.mustFail(Invalid, &SetRetention{From: accounting.Retention{Usage: h.now + 3600_000}})
	if got, want := h.m.Snapshot().Retention(), (accounting.Retention{Jobs: 100, Steps: 90, Events: 50}); got != want {
		t.Errorf("retention = %+v, want %+v", got, want)
	}
}
