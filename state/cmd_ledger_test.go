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

func TestSetJobCompCursor_SurvivesRestore(t *testing.T) {
	h := newHarness(t)
	h.must(&SetJobCompCursor{Next: 7})
	if got := mustRestore(t, encodeSnapshot(t, h.m.Snapshot())).Snapshot().JobCompCursor(); got != 7 {
		t.Errorf("the cursor is %d, want 7", got)
	}
}

func TestAmendHistory_QueuesOneRecordForTheLedgers(t *testing.T) {
	h := newHarness(t)
	_, before := h.m.Snapshot().OutboxRange()
	c := &AmendHistory{}
	c.CorrectedFields = accounting.CorrectedFields{Comment: new("refunded"), Exit: new(uint32(3)), TRES: accounting.TRESList{{Name: "cpu", Count: 1}}}
	h.mustFail(Invalid, c)
	c.Attempts = []accounting.Attempt{{ID: 2}, {ID: 1}, {ID: 2, Number: 1}}
	h.must(c)
	if _, next := h.m.Snapshot().OutboxRange(); next != before+1 {
		t.Errorf("the outbox has %d new records, want 1", next-before)
	}
	h.checkRoundTrip()
}
