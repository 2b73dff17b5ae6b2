package profile

import (
	"testing"

	"pgregory.net/rapid"

	"muster/partition/placement"
	"muster/sched/internal/schedtest"
	"muster/sched/view"
)

func TestGapIndex_RulesOutOnlyStartsWithoutRoom(t *testing.T) {
	ruledOut := 0
	rapid.Check(t, func(t *rapid.T) {
		p := newTestProfile(drawView(t, 200), schedtest.Now)
		g := p.grid
		node := len(p.nodes) - 1 // may have an advance reservation
		for range 6 {
			c := drawClaim(t, p)
			c.Nodes = []placement.Assignment{assign(node, c.Nodes[0].Resources)}
			if rapid.IntRange(0, 2).Draw(t, "release") == 2 {
				p.Release(c)
			} else {
				p.Reserve(c)
			}
			f := drawFilter(t, p)
			limit := view.CeilMinutes(drawDuration(t, "limit"))
			length := view.Duration(limit)

			impossible := g.starts[:rapid.IntRange(1, numColumns).Draw(t, "columns")]
			if g.mayHaveGap(f, node/64, bitOf(node), impossible[len(impossible)-1], length) != 0 {
				first := g.column(g.firstPossibleStart(f, node, limit))
				impossible = impossible[:min(len(impossible), first)]
			}
			ruledOut += len(impossible)
			for _, start := range impossible {
				if _, ok := hasRoom(p, node, f, start, start+length); ok {
					t.Fatalf("%+v is free for %d minutes from %d, but ruled out; timeline: %+v", f.min, limit, start, *p.Node(node).seg)
				}
			}
		}
	})
	if ruledOut == 0 {
		t.Error("the index ruled out no start")
	}
}
