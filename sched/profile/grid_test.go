package profile

import (
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"muster/job"
	"muster/partition/placement"
	"muster/sched/internal/schedtest"
	"muster/sched/view"
)

func TestGrid_ColumnMatchesBinarySearch(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		now := job.Time(rapid.Int64Range(0, 4e12).Draw(t, "now"))
		var g grid
		g.setColumns(now)
		times := append([]job.Time{view.Never}, g.starts[:]...)
		for range 20 {
			times = append(times, now+job.Time(rapid.Int64Range(-1e6, 8e9).Draw(t, "offset")))
		}
		for _, at := range times {
			want, _ := slices.BinarySearch(g.starts[:], at)
			if got := g.column(at); got != want {
				t.Fatalf("now %d: column(%d) = %d, want %d", now, at, got, want)
			}
		}
	})
}

// checkIndex compares the incrementally updated row sets and gap summaries with ones that are
// computed from the timelines. It leaves all summaries valid, so that a missed invalidation shows
// in the next call.
func checkIndex(t *rapid.T, p *Profile) {
	t.Helper()
	g := p.grid
	want := newGrid(p, p.view)
	want.build()
	if !reflect.DeepEqual(g.free, want.free) {
		t.Fatal("the row sets differ from a rebuild")
	}
	if !reflect.DeepEqual(g.reserved, want.reserved) {
		t.Fatal("the row sets of reserved nodes differ from a rebuild")
	}
	for _, index := range []*gapIndex{&g.coreGaps, &g.gpuGaps} {
		for word, set := range allNodes(p).Mask {
			g.summarize(index, word, set)
		}
		for node := range p.nodes {
			for level, want := range g.summarizeNode(index, node) {
				if got := index.words[node/64][level][node%64]; got != want {
					t.Fatalf("node %d, level %d: gap summary = %+v, want %+v", node, level, got, want)
				}
			}
		}
	}
}

func TestGrid_FollowsTimelines(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		p := newTestProfile(drawView(t, 8), schedtest.Now)
		initial := slices.Clone(p.grid.free.sets)
		checkIndex(t, p)

		var reserved []Claim
		for range rapid.IntRange(1, 8).Draw(t, "changes") {
			if i := rapid.IntRange(-3, len(reserved)-1).Draw(t, "released"); i >= 0 {
				p.Release(reserved[i])
				reserved = slices.Delete(reserved, i, i+1)
			} else {
				c := drawClaim(t, p)
				p.Reserve(c)
				reserved = append(reserved, c)
			}
			checkIndex(t, p)
		}

		for _, c := range reserved {
			p.Release(c)
		}
		checkIndex(t, p)
		if !slices.Equal(p.grid.free.sets, initial) {
			t.Fatal("releasing all claims did not restore the row sets")
		}
	})
}

func TestReindex_FollowsTentativeChanges(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		p := drawProfile(t, 8)
		checkIndex(t, p)
		c := drawClaim(t, p)
		a := &c.Nodes[0]
		for _, change := range []func(int, job.Time, job.Time, *placement.Resources){p.Subtract, p.Add} {
			change(a.Candidate, c.Start, c.End, &a.Resources)
			p.Reindex(a.Candidate)
			checkIndex(t, p)
		}
	})
}

func TestFreeNow_IncludesAllNodesWithRoom(t *testing.T) {
	var withRoom, ruledOut int
	rapid.Check(t, func(t *rapid.T) {
		p := drawProfile(t, 8)
		nodes := allNodes(p)
		for range 5 {
			f := drawFilter(t, p)
			until := p.now + drawDuration(t, "limit")
			free := p.FreeNow(nodes, f, until)
			if got, want := p.AnyFreeNow(nodes, f, until), free.Len() > 0; got != want {
				t.Fatalf("AnyFreeNow = %t, but FreeNow has %d nodes", got, free.Len())
			}
			ruledOut += len(p.nodes) - free.Len()
			for node := range p.nodes {
				if _, ok := hasRoom(p, node, f, p.now, until); !ok {
					continue
				}
				withRoom++
				if !free.Has(node) {
					t.Fatalf("node %d has %+v free until %d, but is ruled out", node, f.min, until)
				}
			}
		}
	})
	if withRoom == 0 || ruledOut == 0 {
		t.Errorf("%d nodes had room and %d were ruled out, want some of each", withRoom, ruledOut)
	}
}
