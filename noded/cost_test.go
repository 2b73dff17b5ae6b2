package noded

import (
	"runtime"
	"testing"
)

// A job that uses no optional feature must not pay for any. The limit is about a quarter above the
// current count. Raise it only for work that every job needs.
//
// The test is not parallel, because it counts the allocations of the whole process.
func TestPlainJob_Cost(t *testing.T) {
	// Not parallel: it counts the allocations of the whole process.
	const warmUp, jobs, maxAllocations = 10, 50, 700
	s := newTestNode(t)
	if !s.cfg.usesCgroups() {
		t.Skip("needs cgroups: without them, the cost depends on the number of processes on the host")
	}
	run := func(from, to uint32) {
		for id := from; id < to; id++ {
			s.launch(id+1, "true", stdout("/dev/null"), likeSbatch)
			s.waitReleased(id + 1)
		}
	}
	run(0, warmUp)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	run(warmUp, warmUp+jobs)
	runtime.ReadMemStats(&after)
	each := (after.Mallocs - before.Mallocs) / jobs
	t.Logf("%d allocations per job", each)
	if each > maxAllocations {
		t.Errorf("a plain job costs %d allocations, want at most %d", each, maxAllocations)
	}
}
