package schedule

import (
	"testing"
	"time"

	"muster/conf/settings"
	"muster/partition"
	"muster/state"
	"muster/test/framework/statetest"
)

func TestFullCyclePacer(t *testing.T) {
	start := time.UnixMilli(1_800_000_000_000)
	for _, c := range []struct{ took, want time.Duration }{
		{time.Millisecond, 0},
		{4 * time.Millisecond, 200 * time.Millisecond},
		{100 * time.Millisecond, 400 * time.Millisecond},
		{300 * time.Millisecond, 150 * time.Millisecond},
		{3 * time.Second, 1500 * time.Millisecond},
	} {
		p := &fullCyclePacer{}
		if p.untilDue(start) != 0 {
			t.Error("the first full cycle is delayed")
		}
		end := start.Add(c.took)
		p.record(start, end)
		if got := p.untilDue(end); got != c.want {
			t.Errorf("after a cycle of %s: got delay %s, want %s", c.took, got, c.want)
		}
		if got := p.untilDue(end.Add(c.want)); got != 0 {
			t.Errorf("after the delay has passed: got %s, want 0", got)
		}
	}
}

func TestFullCyclePacer_LimitPause(t *testing.T) {
	const ms = time.Millisecond
	start := time.UnixMilli(1_800_000_000_000)
	for _, c := range []struct {
		name                       string
		took, elapsed, pause, want time.Duration
	}{
		{"cheap cycles keep their pause", ms, 0, 3 * ms, 3 * ms},
		{"pause ends before the full cycle is due", 100 * ms, 0, 100 * ms, 100 * ms},
		{"pause would postpone the full cycle", 100 * ms, 370 * ms, 100 * ms, 30 * ms},
		{"full cycle is overdue", 100 * ms, time.Second, 100 * ms, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := &fullCyclePacer{}
			end := start.Add(c.took)
			p.record(start, end)
			if got := p.limitPause(c.pause, end.Add(c.elapsed)); got != c.want {
				t.Errorf("got a pause of %s, want %s", got, c.want)
			}
		})
	}
}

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
