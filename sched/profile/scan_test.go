package profile

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"muster/job"
	"muster/sched/view"
)

// In each column, a scan finds exactly the nodes with room and the sums of their free resources.
func TestScan_OpeningsMatchTimelines(t *testing.T) {
	var openNodes int64
	rapid.Check(t, func(t *rapid.T) {
		p := drawProfile(t, 8)
		d := &Demand{
			Nodes:  allNodes(p),
			Totals: Totals{Cores: 1, GPUs: 1},
			Limit:  job.Minutes(rapid.IntRange(1, 90).Draw(t, "limit")),
			Filter: drawFilter(t, p),
		}
		d.Filter.min.GPUs = max(1, d.Filter.min.GPUs) // as for every job with a GPU total
		scan := gridScan{profile: p, grid: p.grid, demand: d}
		scan.findOpenings(1, numColumns, supply{nodes: 1000})

		got := &p.grid.openings
		got.rewind(Locality{})
		for column := 1; column < numColumns; column++ {
			from := p.grid.starts[column]
			to := view.EndOf(from, d.Limit)
			var want supply
			wantNodes := NewMask(len(p.nodes))
			for node := range p.nodes {
				if free, ok := hasRoom(p, node, d.Filter, from, to); ok {
					want = want.plus(supply{nodes: 1, cores: int64(free.Cores), gpus: free.Devices[0]})
					wantNodes.Add(node)
				}
			}
			openNodes += want.nodes

			got.advance(column)
			if got.supply != want || !slices.Equal(got.nodes, wantNodes) {
				t.Fatalf("column %d: nodes %b supply %+v, want nodes %b with %+v", column, got.nodes, got.supply, wantNodes, want)
			}
			if open := p.OpenNodes(d.Nodes, d.Filter, from, to); !slices.Equal(open, wantNodes) {
				t.Fatalf("column %d: OpenNodes = %b, want %b", column, open, wantNodes)
			}
		}
	})
	if openNodes == 0 {
		t.Error("no node was open")
	}
}
