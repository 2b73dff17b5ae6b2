package fit

import (
	"testing"

	"muster/job"
	"muster/sched/internal/schedtest"
)

// A queue in which every job excludes other nodes needs more candidate sets than the cache's bound.
func TestFinder_KeepsAnOversizedCacheForSomeCycles(t *testing.T) {
	const nodes = 32
	v := schedtest.NewView(nodes, 4)
	f := newTestFinder(v, false)
	for i := range nodes {
		for k := range i {
			r := &job.Request{}
			r.Placement.Exclude = []string{v.Nodes[i].Host.Node.Name, v.Nodes[k].Host.Node.Name}
			queryOf(f, r)
		}
	}
	cycles := 1
	for ; cycles <= minCachedCycles && f.Matches(v, false); cycles++ {
		f.Begin(v, schedtest.Now)
	}
	if cycles != minCachedCycles {
		t.Errorf("the cache served %d cycles, want %d", cycles, minCachedCycles)
	}
}
