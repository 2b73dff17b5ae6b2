package state

import "testing"

func TestJobBySLUID_ScansNothing(t *testing.T) {
	h := newHarness(t)
	h.submit(nil)
	id := h.submit(nil)
	for _, snap := range []*Snapshot{h.m.Snapshot(), restoredCopy(t, h.m.Snapshot()).Snapshot()} {
		before := snap.ScannedRecords()
		if j := snap.JobBySLUID(h.job(id).SLUID); j == nil || j.ID != id {
			t.Errorf("found %v, want job %d", j, id)
		}
		if j := snap.JobBySLUID(1 << 60); j != nil {
			t.Errorf("an unknown SLUID names job %d", j.ID)
		}
		if scanned := snap.ScannedRecords() - before; scanned != 0 {
			t.Errorf("scanned %d records", scanned)
		}
	}
}
