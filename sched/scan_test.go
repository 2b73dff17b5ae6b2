package sched

import (
	"testing"

	"pgregory.net/rapid"

	"muster/gres"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
)

// What is noted to be open in a column is what a look at each node gives, with the sums of what they have.
func TestOpeningsAreThoseOfEveryNode(t *testing.T) {
	open := 0
	rapid.Check(t, func(rt *rapid.T) {
		w := anyGrid(rt)
		c := newCycle(&w.View, w.now, Budget{GridNodes: 1})
		order := c.order()
		for i := range order {
			c.look(&order[i])
		}
		r := &job.Request{Size: job.Size{Tasks: 2}, Timing: job.Timing{Limit: job.Minutes(rapid.IntRange(1, 90).Draw(rt, "limit"))}}
		r.GRES.PerJob = gres.Spec{{Name: "gpu", Count: 2}}
		tr, o := c.trialOf(NewClass(r), 0, nil), &c.openings
		c.findOpenings(tr, 1, gridColumns, supply{nodes: 1000})
		o.rewind(tr)
		for col := 1; col < gridColumns; col++ {
			from, want, nodes := c.grid.start[col], supply{}, uint64(0)
			for node := range c.lines {
				if c.stays(tr, node, from, from+tr.length()) {
					c.lines[node].least(from, from+tr.length(), &c.room)
					want.add(&supply{1, totals{int64(c.room.Cores), c.room.Devices[0]}})
					nodes |= 1 << node
				}
			}
			if o.advance(tr, col); o.sum != want || o.nodes[0] != nodes {
				rt.Fatalf("column %d: nodes %b with %+v, by a look at each %b with %+v", col, o.nodes[0], o.sum, nodes, want)
			}
			open += int(want.nodes)
		}
	})
	if open == 0 {
		t.Error("no node was open")
	}
}

// An outline rules out no node that has the cores for long enough, however its line changes.
func TestOutlinesRuleOutNoRoom(t *testing.T) {
	ruledOut := 0
	rapid.Check(t, func(rt *rapid.T) {
		w := newWorld(1, 200)
		if rapid.Bool().Draw(rt, "reserved") {
			w.Reservations = []*partition.Reservation{{Name: "r", Start: w.now + 7*minute + 1, End: w.now + 20*minute, Nodes: []job.NodeID{1},
				Period: rapid.SampledFrom([]job.Time{0, 1440 * minute}).Draw(rt, "every")}}
		}
		c := newCycle(&w.View, w.now, Budget{GridNodes: 1})
		length := rapid.Custom(func(t *rapid.T) job.Time {
			return job.Time(rapid.OneOf(rapid.IntRange(1, 600), rapid.IntRange(1, 8_000_000)).Draw(t, "seconds")) * 1000
		})
		for range 6 {
			s := spot{start: w.now + length.Draw(rt, "start") - 1000, placed: make([]placement.Assignment, 1)}
			s.end, s.placed[0].Cores = s.start+length.Draw(rt, "length"), rapid.IntRange(1, 200).Draw(rt, "taken")
			c.take(&s, rapid.SampledFrom([]int{-1, -1, 1}).Draw(rt, "sign"))
			tr := &trial{limit: job.Minutes(1 + length.Draw(rt, "wanted")/minute), min: least{cores: rapid.Int64Range(1, 200).Draw(rt, "cores")}}
			starts := c.grid.start[:rapid.IntRange(1, gridColumns).Draw(rt, "columns")]
			if c.worthReading(tr, 0, 1, starts[len(starts)-1], tr.length()) != 0 {
				starts = starts[:min(len(starts), c.grid.until(c.readFrom(tr, 0)))]
			}
			ruledOut += len(starts)
			for _, at := range starts {
				if c.stays(tr, 0, at, at+tr.length()) {
					rt.Fatalf("%d cores for %d minutes from %d on are ruled out on %+v", tr.min.cores, tr.limit, at, c.lines[0])
				}
			}
		}
	})
	if ruledOut == 0 {
		t.Error("nothing was ruled out")
	}
}
