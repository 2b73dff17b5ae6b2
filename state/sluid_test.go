package state

import (
	"testing"
	"time"

	"muster/job"
)

// Looking up thousands of SLUIDs takes two scans of the job table, not one per lookup.
func TestSLUIDFinder_ManyLookups(t *testing.T) {
	if testing.Short() {
		t.Skip("measures time, which the race detector distorts")
	}
	h := newHarness(t)
	const jobs, rounds = 5_000, 50
	ids := map[uint64]job.ID{}
	for range jobs {
		id := h.submit(func(n *NewJob) { n.Hold = job.HeldByUser })
		ids[h.job(id).SLUID] = id
	}
	snap := h.m.Snapshot()
	begun := time.Now()
	var s SLUIDFinder
	for range rounds {
		for sluid, id := range ids {
			if j := s.Job(snap, sluid); j == nil || j.ID != id {
				t.Fatalf("SLUID %d resolved to %v, want job %d", sluid, j, id)
			}
		}
	}
	if j := s.Job(snap, 1<<60); j != nil {
		t.Errorf("unknown SLUID resolved to job %d", j.ID)
	}
	if took := time.Since(begun); took > 2*time.Second {
		t.Errorf("%d lookups among %d jobs took %s", rounds*jobs, jobs, took)
	}
}
