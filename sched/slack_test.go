package sched

import (
	"strings"
	"testing"

	"muster/job"
	"muster/partition"
)

// withSlack runs a test, with and without the grid, on 64 CPUs of which some are held for ten minutes, and
// for which a job of 100 minutes waits with its promise.
func withSlack(t *testing.T, held, wanted uint32, test func(t *testing.T, w *world, waiting job.ID)) {
	for grid, name := range []string{"lines", "grid"} {
		t.Run(name, func(t *testing.T) {
			w := balancedWorld(4, 16)
			w.now, w.grid = 60*minute, grid
			w.submit(sized(held, 10))
			w.apply(w.plan())
			id := w.submit(func(j *job.Job) { sized(wanted, 100)(j); j.Times.Eligible = w.now })
			w.Promises = w.plan().Promises
			test(t, w, id)
		})
	}
}

func (w *world) wantPromiseIn(t *testing.T, id job.ID, minutes job.Time) {
	t.Helper()
	for _, p := range w.plan().Promises {
		if p.Job == id && p.Start == w.now+minutes*minute {
			return
		}
	}
	t.Fatalf("promises at %d: %+v; want job %d in %d minutes", w.now, w.plan().Promises, id, minutes)
}

func TestSlackIsKeptButNotWaitedFor(t *testing.T) {
	withSlack(t, 60, 64, func(t *testing.T, w *world, id job.ID) {
		w.wantPromiseIn(t, id, 112)
		if got := w.plan().verdict(id).Planned; got != w.now+10*minute {
			t.Errorf("it is expected in %d ms, want when the running job ends", got-w.now)
		}
		x, _ := w.Explain(w.now, Budget{GridNodes: w.grid}, id)
		if last := x.Reasons[len(x.Reasons)-1].Detail; x.Planned != w.now+112*minute || !strings.HasSuffix(last, "within 10 minutes") {
			t.Errorf("it is explained with a start in %d ms and %q, want both times", x.Planned-w.now, last)
		}
		w.now += 10 * minute
		w.expire()
		wantStarts(t, w.plan(), id)
	})
}

func TestLaterJobsUseSlackAndNoMore(t *testing.T) {
	withSlack(t, 60, 64, func(t *testing.T, w *world, id job.ID) {
		w.submit(sized(1, 113))
		inTime := w.submit(sized(1, 112))
		wantStarts(t, w.plan(), inTime)
		w.wantPromiseIn(t, id, 112)
	})
}

func TestLowerPriorityGetsNoSlack(t *testing.T) {
	withSlack(t, 60, 64, func(t *testing.T, w *world, id job.ID) {
		w.Policy.Priority.Multifactor = true
		w.submit(func(j *job.Job) { sized(1, 100)(j); j.Priority-- })
		wantStarts(t, w.Plan(w.now, Budget{Quick: true, GridNodes: w.grid}))
		wantStarts(t, w.plan())
		w.wantPromiseIn(t, id, 10)
	})
}

func TestNoSlackWithWeights(t *testing.T) {
	withSlack(t, 60, 64, func(t *testing.T, w *world, id job.ID) {
		w.Policy.Priority = partition.Priority{Multifactor: true, FairShare: 1}
		w.wantPromiseIn(t, id, 10)
	})
}

// One CPU comes free each minute, and a stream of later jobs would take them all.
func TestSlackEndsWhenEnoughHavePassed(t *testing.T) {
	w := balancedWorld(4, 16)
	for i := range job.Minutes(64) {
		w.submit(sized(1, 1+i))
	}
	w.apply(w.plan())
	id, passed := w.submit(sized(4, 100)), 0
	for range 64 {
		w.submit(sized(1, 100))
	}
	for p := w.plan(); p.verdict(id) != nil; p = w.plan() {
		w.apply(p)
		passed, w.Promises, w.now = passed+len(p.Starts), p.Promises, w.now+minute
		w.expire()
	}
	if passed != mostPassing*4 {
		t.Errorf("%d jobs of one CPU have passed one of four, want %d", passed, mostPassing*4)
	}
}

// That a job was not planned before the end of its slack says nothing of the room that there is for others.
func TestSlackProvesNothing(t *testing.T) {
	w := balancedWorld(1, 4)
	w.now, w.grid = 600*minute, 1
	w.submit(sized(4, 2))
	w.apply(w.plan())
	w.submit(func(j *job.Job) { j.Request.Timing.Limit, j.Times.Eligible = 20, w.now })
	old := w.submit(func(j *job.Job) { j.Request.Timing.Limit = 60 })
	w.wantPromiseIn(t, old, 2)
}
