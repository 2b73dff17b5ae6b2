package sched

import (
	"testing"

	"muster/job"
)

// One node of each leaf is busy for an hour. A job of five nodes would never fit into one leaf.
func TestAStartIsPlannedForAfterTheWaitForSwitches(t *testing.T) {
	for i := range 4 {
		w := newWorld(8, 4)
		w.grid, w.now = i%2, 1000*minute
		inBlocks(w, 4, false)
		w.busy("n1", "n5")
		over := w.now + 10*minute
		id := w.submit(func(j *job.Job) {
			whole(4+uint32(i/2), 10)(j)
			j.Request.Placement.Switches, j.Request.Placement.SwitchWait, j.Times.Eligible = 1, 600, w.now
		})
		w.submit(whole(6, 30))
		for ; w.now < over; w.now += 5 * minute {
			p := w.plan()
			if got := p.verdict(id); got == nil || got.Planned != over || len(p.Starts)+len(p.Delays) > 0 {
				t.Fatalf("case %d: %+v, want a start at %d; %v start, delays %v", i, got, over, started(p), p.Delays)
			}
			w.keep(p)
			wantStarts(t, w.schedule(w.now, Budget{GridNodes: w.grid, Quick: true}))
		}
		wantStarts(t, w.plan(), id)
		w.now -= minute // had a leaf come free before
		if w.end(1); i < 2 {
			w.Promises = w.Promises[:1]
			wantStarts(t, w.plan(), id)
		}
	}
}
