package schedule

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"muster/conf/settings"
	"muster/job"
	"muster/partition"
	"muster/sched/cyclelog"
	"muster/state"
)

// Cycles with pending jobs are recorded and replay to the same plans. Scheduling continues if
// recording fails.
func TestRecordingPlanner(t *testing.T) {
	m := state.New()
	apply := func(c state.Command) {
		t.Helper()
		res, err := m.Apply(m.Snapshot().Index()+1, &state.Entry{Now: m.Snapshot().Now() + 1000, Commands: []state.Envelope{state.NewEnvelope(c, state.Actor{}, state.RequestID{})}})
		if err != nil || res[0].Code != state.OK {
			t.Fatalf("%T: %+v, %v", c, res, err)
		}
	}
	apply(&state.Configure{Cluster: settings.Cluster{
		Nodes:      []partition.Node{{Name: "n1", Declared: partition.Hardware{Sockets: 1, CoresPerSocket: 1, ThreadsPerCore: 1, CPUs: 1, MemoryMB: 100}}},
		Partitions: []partition.Partition{{Name: "main", NodeList: "ALL", Default: true}},
		Policy:     partition.Policy{AllocCores: true},
	}})
	apply(&state.NodeRegister{Name: "n1", BootID: "b", Journal: "j"})
	dir := filepath.Join(t.TempDir(), "cycles")
	c := &Scheduler{RecordDir: dir, KeepCycles: 10, Log: slog.New(slog.DiscardHandler)}
	p := c.withRecording(newPlanner(nil))
	p.plan(m.Snapshot(), m.Snapshot().Now(), false) // no pending jobs, so not recorded
	for _, quick := range []bool{false, true} {
		apply(&state.Submit{Jobs: []state.NewJob{{Request: job.Request{Partitions: []string{"main"}, Size: job.Size{Tasks: 1, CPUsPerTask: 1}, Timing: job.Timing{Limit: 5}}}}})
		p.plan(m.Snapshot(), m.Snapshot().Now(), quick)
	}
	files, err := cyclelog.Files(dir)
	if err != nil || len(files) != 2 {
		t.Fatalf("got %v, %v; want two recorded cycles", files, err)
	}
	for i, f := range files {
		if r, err := cyclelog.Replay(f); err != nil || !r.Same || r.Pending != i+1 || r.Starts != 1 {
			t.Errorf("replay: got %+v, %v; want the same plan with one start", r, err)
		}
	}
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if plan := p.plan(m.Snapshot(), m.Snapshot().Now(), false); len(plan.Starts) != 1 {
			t.Errorf("after removing the directory: got %d starts, want 1", len(plan.Starts))
		}
	}
	if p.(*recordingPlanner).cycles != nil {
		t.Error("recording is still enabled after a write error")
	}
	c.KeepCycles = 0
	if _, ok := c.withRecording(newPlanner(nil)).(*recordingPlanner); ok {
		t.Error("recording is enabled with KeepCycles = 0")
	}
}
