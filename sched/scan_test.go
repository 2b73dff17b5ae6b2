package sched

import (
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"muster/job"
	"muster/partition"
)

// Scans find what the sets by column do, also for jobs that come ahead of promises.
func TestScansFindWhatTheGridFinds(t *testing.T) {
	scanned, ahead := 0, 0
	rapid.Check(t, func(rt *rapid.T) {
		w := anyGrid(rt)
		b := Budget{GridNodes: 1, Planned: 12}
		w.keep(w.Plan(w.now, b))
		w.now += job.Time(rapid.IntRange(0, 3).Draw(rt, "later")) * 30_000
		w.expire()
		for range rapid.IntRange(1, 3).Draw(rt, "ahead") {
			w.ahead(anyJob(rt))
		}
		var plans [2]*Plan
		for k := range plans {
			b.Scans = -k
			c := newCycle(&w.View, w.now, b)
			order := c.order()
			c.pinAll(order)
			for i := range order {
				c.look(&order[i])
			}
			c.settlePromises()
			if plans[k], scanned = c.plan, scanned+c.scanned; c.front != nil {
				ahead++
			}
		}
		if !reflect.DeepEqual(plans[0], plans[1]) {
			rt.Fatalf("by scans %+v\nby the grid %+v", plans[0], plans[1])
		}
	})
	if scanned == 0 || ahead == 0 {
		t.Errorf("%d scans, and %d plans with a grid for jobs ahead of promises", scanned, ahead)
	}
}

// An outline rules out no node that has the cores for long enough, however its line changes.
func TestOutlinesRuleOutNoRoom(t *testing.T) {
	ruledOut := 0
	rapid.Check(t, func(rt *rapid.T) {
		w := newWorld(1, 200)
		if rapid.Bool().Draw(rt, "reserved") {
			w.Reservations = []*partition.Reservation{{Name: "r", Start: w.now + 7*minute + 1, End: w.now + 20*minute, Nodes: []job.NodeID{1},
				Every: rapid.SampledFrom([]job.Time{0, 1440 * minute}).Draw(rt, "every")}}
		}
		c := newCycle(&w.View, w.now, Budget{GridNodes: 1})
		length := rapid.Custom(func(t *rapid.T) job.Time {
			return job.Time(rapid.OneOf(rapid.IntRange(1, 600), rapid.IntRange(1, 8_000_000)).Draw(t, "seconds")) * 1000
		})
		for range 6 {
			s := spot{start: w.now + length.Draw(rt, "start") - 1000, placed: make([]partition.Placed, 1)}
			s.end, s.placed[0].Cores = s.start+length.Draw(rt, "length"), rapid.IntRange(1, 200).Draw(rt, "taken")
			c.take(&s, rapid.SampledFrom([]int{-1, -1, 1}).Draw(rt, "sign"))
			tr := &trial{limit: job.Minutes(1 + length.Draw(rt, "wanted")/minute), min: least{cores: rapid.Int64Range(1, 200).Draw(rt, "cores")}}
			starts := c.grid.start[:rapid.IntRange(1, gridColumns).Draw(rt, "columns")]
			if c.worthReading(tr, 0, 1, starts[len(starts)-1]) != 0 {
				continue
			}
			ruledOut++
			for _, at := range starts {
				if c.lines[0].opens(at, tr.length(), &tr.min) == at && c.blocked(0, at, at+tr.length(), tr) == nil {
					rt.Fatalf("%d cores for %d minutes from %d on are ruled out on %+v", tr.min.cores, tr.limit, at, c.lines[0])
				}
			}
		}
	})
	if ruledOut == 0 {
		t.Error("nothing was ruled out")
	}
}
