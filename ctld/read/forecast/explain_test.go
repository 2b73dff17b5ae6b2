package forecast

import (
	"bytes"
	"context"
	"testing"

	"muster/conf/settings"
	"muster/internal/clock"
	"muster/job"
	"muster/partition"
	"muster/state"
	"muster/test/framework/statetest"
)

// The view that is kept between explanations follows the state, also across a restore.
func TestExplain_FollowsState(t *testing.T) {
	m := state.New()
	statetest.Apply(t, m, &state.Configure{Cluster: settings.Cluster{Name: "test", Partitions: []partition.Partition{{Name: "main"}}}})
	f := New(State{
		Snapshot:   m.Snapshot,
		Now:        func() job.Time { return m.Snapshot().Now() },
		RecentJobs: func(context.Context, uint32, func(*job.Job) bool) error { return nil },
	}, clock.System{})
	check := func(when string, id job.ID, want bool) {
		t.Helper()
		if _, ok, err := f.Explain(t.Context(), id); err != nil || ok != want {
			t.Errorf("%s: job %d is explained: %t, %v; want %t", when, id, ok, err, want)
		}
	}

	statetest.SubmitPending(t, m, 1)
	var backup bytes.Buffer
	if err := m.Snapshot().WriteSnapshot(&backup); err != nil {
		t.Fatal(err)
	}
	check("before its submission", 2, false)
	statetest.SubmitPending(t, m, 1)
	check("after its submission", 2, true)
	if err := m.Restore(&backup); err != nil {
		t.Fatal(err)
	}
	check("after the restore", 1, true)
	check("after the restore", 2, false)
	f.workspace.release()
	check("after the view has expired", 1, true)
}
