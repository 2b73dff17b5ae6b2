package cyclelog

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"muster/conf/settings"
	"muster/job"
	"muster/partition"
	"muster/sched"
	"muster/sched/feed"
	"muster/state"
)

// newSnapshot returns a state with one two-CPU node and three pending jobs.
func newSnapshot(t *testing.T) *state.Snapshot {
	t.Helper()
	m := state.New()
	list := []state.Command{
		&state.Configure{Cluster: settings.Cluster{
			Nodes:      []partition.Node{{Name: "n1", Declared: partition.Hardware{Sockets: 1, CoresPerSocket: 2, ThreadsPerCore: 1, CPUs: 2, MemoryMB: 100}}},
			Partitions: []partition.Partition{{Name: "main", NodeList: "ALL", Default: true}},
			Policy:     partition.Policy{AllocCores: true},
		}},
		&state.NodeRegister{Name: "n1", BootID: "b", Journal: "j"},
	}
	for range 3 {
		list = append(list, &state.Submit{Jobs: []state.NewJob{{Request: job.Request{Partitions: []string{"main"},
			Size: job.Size{Tasks: 1, CPUsPerTask: 1}, Timing: job.Timing{Limit: 5}}}}})
	}
	e := &state.Entry{Now: 1_000_000}
	for _, c := range list {
		e.Commands = append(e.Commands, state.NewEnvelope(c, state.Actor{}, state.RequestID{}))
	}
	if _, err := m.Apply(1, e); err != nil {
		t.Fatal(err)
	}
	return m.Snapshot()
}

func add(t *testing.T, l *Log, snap *state.Snapshot, change func(*sched.Plan)) {
	t.Helper()
	plan := sched.Schedule(feed.New().Update(snap), snap.Now(), sched.Budget{})
	if len(plan.Starts) != 2 || len(plan.Diagnoses) != 1 {
		t.Fatalf("%+v", plan)
	}
	if change != nil {
		change(plan)
	}
	if err := l.Add(snap, snap.Now(), sched.Budget{}, plan); err != nil {
		t.Fatal(err)
	}
}

func TestLog_KeepsLatest(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "cycles")
	snap := newSnapshot(t)
	for range 2 { // the second Log continues the numbering
		l, err := Open(dir, 3)
		if err != nil {
			t.Fatal(err)
		}
		for range 4 {
			add(t, l, snap, nil)
		}
	}
	files, err := Files(dir)
	if err != nil || len(files) != 3 || !strings.HasPrefix(filepath.Base(files[2]), "0000000000000008") {
		t.Errorf("%v, %v", files, err)
	}
	if r, err := Replay(files[0]); err != nil || !r.Same || r.Starts != 2 || r.Pending != 3 {
		t.Errorf("%+v, %v", r, err)
	}
}

// Replay reports any difference from the recorded plan.
func TestReplay_ReportsDifferences(t *testing.T) {
	snap := newSnapshot(t)
	for name, change := range map[string]func(*sched.Plan){
		"another core":   func(p *sched.Plan) { p.Starts[0].Alloc.Nodes[0].Cores.Add(1) },
		"a start less":   func(p *sched.Plan) { p.Starts = p.Starts[:1] },
		"another reason": func(p *sched.Plan) { p.Diagnoses[0].Reasons = []job.PendingReason{job.ReasonLicenses.With("in use")} },
		"another time":   func(p *sched.Plan) { p.Diagnoses[0].Planned++ },
		"more steps":     func(p *sched.Plan) { p.Steps++ },
	} {
		l, err := Open(t.TempDir(), 1)
		if err != nil {
			t.Fatal(err)
		}
		add(t, l, snap, change)
		files, err := Files(l.Dir())
		if err != nil {
			t.Fatal(err)
		}
		if r, err := Replay(files[0]); err != nil || r.Same || r.Difference == "" {
			t.Errorf("%s: %+v, %v", name, r, err)
		}
	}
}

func TestBadRecords(t *testing.T) {
	dir := t.TempDir()
	l, err := Open(dir, 5)
	if err != nil {
		t.Fatal(err)
	}
	add(t, l, newSnapshot(t), nil)
	files, _ := Files(dir)
	data, err := os.ReadFile(files[0])
	if err != nil {
		t.Fatal(err)
	}
	bad := filepath.Join(dir, "bad")
	for _, n := range []int{0, 3, len(data) / 2, len(data) - 1} {
		if err := os.WriteFile(bad, data[:n], 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := Replay(bad); err == nil || !strings.Contains(err.Error(), bad) {
			t.Errorf("%d of %d bytes: error %v", n, len(data), err)
		}
	}
	if _, err := Open(dir, 0); err == nil {
		t.Error("Open succeeded with keep = 0")
	}
	if err := os.WriteFile(filepath.Join(dir, "x"+suffix), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(dir, 1); err == nil {
		t.Error("Open succeeded with an unexpected file in the directory")
	}
}
