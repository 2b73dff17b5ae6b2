package state

import (
	"testing"
	"time"

	"muster/job"
)

// Whoever names thousands of jobs by their SLUIDs has the controller go through all jobs twice,
// and not once for each.
func TestManySLUIDsCostLittle(t *testing.T) {
	w := newWorld(t)
	const jobs, rounds = 5_000, 50
	ids := map[uint64]job.ID{}
	for range jobs {
		id := w.submit(func(n *NewJob) { n.Held = job.HeldByUser })
		ids[w.job(id).SLUID] = id
	}
	snap := w.m.Snapshot()
	begun := time.Now()
	var s SLUIDs
	for range rounds {
		for sluid, id := range ids {
			if j := s.Job(snap, sluid); j == nil || j.ID != id {
				t.Fatalf("SLUID %d is that of %v, want job %d", sluid, j, id)
			}
		}
	}
	if j := s.Job(snap, 1<<60); j != nil {
		t.Errorf("nobody's SLUID is that of job %d", j.ID)
	}
	if took := time.Since(begun); took > 2*time.Second {
		t.Errorf("%d lookups among %d jobs took %s", rounds*jobs, jobs, took)
	}
}
