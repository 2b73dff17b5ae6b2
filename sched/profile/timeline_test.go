package profile

import (
	"testing"

	"pgregory.net/rapid"

	"muster/job"
	"muster/partition/placement"
)

func TestTimeline_SharedMatchesUnshared(t *testing.T) {
	const nodes = 6
	rapid.Check(t, func(t *rapid.T) {
		var pool segmentPool
		total := placement.Resources{Cores: 8, MemoryMB: 100}
		shared := make([]Timeline, nodes)
		unshared := make([]Timeline, nodes)
		shared[0].reset(&pool, 0, &total)
		for i := range nodes {
			shared[i].share(&shared[0])
			unshared[i].reset(&pool, 0, &total)
		}

		for range rapid.IntRange(1, 12).Draw(t, "claims") {
			c := Claim{Start: job.Time(rapid.IntRange(0, 9).Draw(t, "start"))}
			c.End = c.Start + job.Time(rapid.IntRange(1, 9).Draw(t, "length"))
			sign := rapid.SampledFrom([]int{-1, 1}).Draw(t, "sign")
			for _, node := range rapid.SliceOfN(rapid.IntRange(0, nodes-1), 1, nodes).Draw(t, "nodes") {
				r := placement.Resources{Cores: rapid.IntRange(1, 2).Draw(t, "cores"), MemoryMB: 5}
				c.Nodes = append(c.Nodes, assign(node, r))
				unshared[node].add(c.Start, c.End, &r, sign)
			}
			if len(c.Nodes) == 1 {
				shared[c.Nodes[0].Candidate].add(c.Start, c.End, &c.Nodes[0].Resources, sign)
			} else {
				addToAll(shared, &c, sign)
			}

			refs := map[*segments]int{}
			for _, timeline := range shared {
				refs[timeline.seg]++
			}
			for i, got := range shared {
				if want := &unshared[i]; !got.equal(want) || got.modified != want.modified {
					t.Fatalf("node %d: timeline = %+v (modified: %t), want %+v (%t)", i, *got.seg, got.modified, *want.seg, want.modified)
				}
				if got.seg.refs != refs[got.seg] {
					t.Fatalf("node %d: reference count = %d, want %d", i, got.seg.refs, refs[got.seg])
				}
			}
		}
	})
}
