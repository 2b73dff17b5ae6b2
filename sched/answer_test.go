package sched

import (
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"muster/job"
	"muster/partition"
	"muster/sched/limits"
)

// A plan is the same whether or not what follows from the records is known: jobs that
// are answered quickly get what looking at them would give.
func TestQuickVerdictsAreThoseOfALook(t *testing.T) {
	quick := 0
	rapid.Check(t, func(rt *rapid.T) {
		w := anyWorld(rt)
		if rapid.Bool().Draw(rt, "balanced") {
			w.Policy.Order = partition.OrderBalanced
		}
		kinds := []func(*job.Job){}
		for range rapid.IntRange(1, 4).Draw(rt, "kinds") {
			kinds = append(kinds, anyJob(rt))
		}
		for range rapid.IntRange(5, 40).Draw(rt, "jobs") {
			held := rapid.IntRange(0, 9).Draw(rt, "held") == 0
			kind := rapid.SampledFrom(kinds).Draw(rt, "kind")
			w.submit(func(j *job.Job) {
				kind(j)
				if held {
					j.Hold = job.HeldByUser
				}
			})
		}
		b := Budget{GridNodes: w.grid, Planned: rapid.IntRange(-1, 3).Draw(rt, "planned")}
		for range 2 {
			want := w.Plan(w.now, b)
			known := w.View
			known.Pending = append([]PendingJob{}, w.Pending...)
			for i := range known.Pending {
				known.Pending[i].know(&limits.Subject{})
			}
			got := known.Plan(w.now, b)
			if got.Steps = want.Steps; !reflect.DeepEqual(got, want) { // it is quicker
				rt.Fatalf("with known records %+v\nwithout %+v", got, want)
			}
			c := newCycle(&known, w.now, b)
			order := c.order()
			for i := range order {
				e := &order[i]
				c.balancing.looking = e
				if c.answer(&known.Pending[e.at], e) {
					quick++
				} else {
					c.look(e)
				}
			}
			w.apply(want)
			w.keep(want)
		}
	})
	if quick == 0 {
		t.Error("no job was answered quickly")
	}
}
