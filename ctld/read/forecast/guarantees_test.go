package forecast

import (
	"testing"
	"time"

	"muster/conf/settings"
	"muster/internal/clock"
	"muster/job"
	"muster/partition"
	"muster/state"
	"muster/test/framework/statetest"
)

func TestGuarantees_SharedUntilStateChanges(t *testing.T) {
	m := state.New()
	statetest.Apply(t, m, &state.Configure{Cluster: settings.Cluster{Name: "test", Partitions: []partition.Partition{{Name: "main"}}}})
	f := New(State{Snapshot: m.Snapshot, Now: func() job.Time { return m.Snapshot().Now() }}, clock.NewFake(time.Unix(1, 0)))
	first := f.Guarantees()
	if f.Guarantees() != first {
		t.Error("the report was made again for the same state")
	}
	statetest.SubmitPending(t, m, 1)
	if f.Guarantees() == first {
		t.Error("the report of a small cluster was reused for a newer state")
	}
}
