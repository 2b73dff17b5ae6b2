package sched

import (
	"slices"
	"testing"

	"muster/job"
)

func (w *world) quick() *Plan { return w.schedule(w.now, Budget{GridNodes: w.grid, Quick: true}) }

// A quick cycle starts the same jobs as a full one, and reports nothing else.
func TestQuickCycle_StartsHeadOfQueue(t *testing.T) {
	w := newWorld(2, 4)
	for range 30 {
		w.submit(ask(1, 10))
	}
	w.steady()
	w.now += minute
	for _, id := range []job.ID{2, 3, 7} {
		w.end(id)
	}
	p := w.quick()
	if want := started(w.plan()); len(want) != 3 || !slices.Equal(started(p), want) {
		t.Errorf("a quick plan starts %v, a complete one %v", started(p), want)
	}
	if !p.Quick || len(p.Diagnoses)+len(p.Promises)+len(p.Delays) != 0 {
		t.Errorf("a quick plan says more than what starts: %+v", p)
	}
}

// A quick cycle backfills like a full one: around the reservation of the job ahead, even before that
// job has a promise.
func TestQuickCycle_DoesNotDelayJobAhead(t *testing.T) {
	w := newWorld(2, 4)
	w.submit(ask(4, 10))
	w.steady()
	w.submit(ask(8, 10))
	w.submit(ask(1, 11))
	short := w.submit(ask(1, 5))
	wantStarts(t, w.quick(), short)
}
