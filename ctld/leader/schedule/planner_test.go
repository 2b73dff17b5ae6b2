package schedule

import (
	"testing"

	"muster/conf/settings"
	"muster/partition"
	"muster/state"
	"muster/test/framework/statetest"
)

// The planner drops the buffers of a long queue once that has drained, and only then.
func TestIncrementalPlanner_ReleasesBuffers(t *testing.T) {
	m := state.New()
	statetest.Apply(t, m, &state.Configure{Cluster: settings.Cluster{Name: "test", Partitions: []partition.Partition{{Name: "main"}}}})
	empty := m.Snapshot()
	statetest.SubmitPending(t, m, longQueue)
	long := m.Snapshot()

	p := newPlanner(nil).(*incrementalPlanner)
	initial := p.feed
	p.plan(long, long.Now(), true)
	p.plan(long, long.Now(), true)
	if p.feed != initial {
		t.Error("the feed was replaced while the queue was long")
	}
	p.plan(empty, long.Now(), true)
	if p.feed == initial {
		t.Error("the feed was kept after the queue had drained")
	}
}
