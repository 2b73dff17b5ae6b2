package sched

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"muster/job"
	"muster/sched/view"
)

func (w *world) quick() *Plan { return w.schedule(w.now, Budget{GridNodes: w.grid, Quick: true}) }

// A quick plan starts what a complete one would start of a queue of equal jobs, and
// touches nothing else.
func TestAQuickPlanStartsTheHeadOfTheQueue(t *testing.T) {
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

// A job that has to wait and has no planned start ends a quick plan: those behind it
// could take what it needs.
func TestAQuickPlanPassesNoJobThatNeedsAPlannedStart(t *testing.T) {
	w := newWorld(2, 4)
	w.submit(ask(4, 10))
	w.steady()
	big := w.submit(ask(8, 10))
	small := w.submit(ask(1, 5))
	wantStarts(t, w.quick())
	p := w.plan()
	wantStarts(t, p, small)
	w.keep(p)
	wantStarts(t, w.quick(), small) // now it is known that it is in nobody's way
	for i := range w.Pending {
		if w.Pending[i].Job.ID == big {
			held := *w.Pending[i].Job
			held.Hold = job.HeldByUser
			w.Pending[i].Job = &held
		}
	}
	w.Promises = nil
	wantStarts(t, w.quick(), small) // one that is held needs none
}

// Whatever quick plans start between complete ones, no promise moves later, and
// nothing is given twice.
func TestQuickPlansKeepPromises(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := anyWorld(t)
		w.Partitions[1].PriorityTier = w.Partitions[0].PriorityTier
		for range rapid.IntRange(1, 12).Draw(t, "jobs") {
			w.submit(quietJob(t))
		}
		for range rapid.IntRange(1, 5).Draw(t, "cycles") {
			w.steady()
			for range rapid.IntRange(1, 3).Draw(t, "quick") {
				w.step(t, w.Promises)
				for range rapid.IntRange(0, 3).Draw(t, "behind") {
					w.submit(quietJob(t))
				}
				p := w.quick()
				w.apply(p)
				nothingTwice(t, w)
				w.Promises = slices.DeleteFunc(slices.Clone(w.Promises), func(x view.Promise) bool { // as state does
					return !slices.ContainsFunc(w.Pending, func(y view.PendingJob) bool { return y.Job.ID == x.Job })
				})
			}
			if p := w.plan(); len(p.Delays) > 0 {
				t.Fatalf("a quick plan has delayed %+v; promised was %+v", p.Delays, w.Promises)
			}
		}
	})
}
