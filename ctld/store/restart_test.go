package store

import (
	"path/filepath"
	"testing"

	"muster/conf/settings"
	"muster/job"
	"muster/partition"
	"muster/state"
)

const (
	restartJobs    = 1_000_000
	restartScripts = 100_000 // each shared by ten consecutive jobs
)

// seedJobs creates a data directory whose Raft snapshot holds a million pending jobs.
func seedJobs(b *testing.B, r *testCluster, name string) {
	b.Helper()
	seed, err := NewSeed(Config{Cluster: "test", Name: name, Dir: filepath.Join(r.dir, name), Members: r.voters, Log: discardLogger()})
	if err != nil {
		b.Fatal(err)
	}
	m := state.New()
	apply := func(list ...state.Envelope) {
		if _, err := m.Apply(m.Snapshot().Index()+1, &state.Entry{Now: m.Snapshot().Now() + 10, Commands: list}); err != nil {
			b.Fatal(err)
		}
	}
	c := settings.Cluster{Name: "test", TimeZone: "UTC", Partitions: []partition.Partition{{Name: "debug", NodeList: "n1", Default: true}},
		Nodes: []partition.Node{{Name: "n1", Declared: partition.Hardware{Sockets: 1, CoresPerSocket: 4, ThreadsPerCore: 1, CPUs: 4, MemoryMB: 1000}}}}
	apply(state.NewEnvelope(&state.Configure{Cluster: c}, state.Actor{}, state.RequestID{}))
	for i := range restartScripts {
		one, blob := submission(i)
		if err := seed.AddBlob(blob.Data); err != nil {
			b.Fatal(err)
		}
		one.RequestID = state.RequestID{}
		list := make([]state.Envelope, restartJobs/restartScripts)
		for k := range list {
			list[k] = one
		}
		apply(list...)
	}
	if n := m.Snapshot().JobCount(); n != restartJobs {
		b.Fatalf("created %d jobs, want %d", n, restartJobs)
	}
	if err := seed.SetState(m.Snapshot()); err != nil {
		b.Fatal(err)
	}
	if err := seed.Close(); err != nil {
		b.Fatal(err)
	}
}

// BenchmarkRestart measures the time from startup to leadership for a controller with a million
// jobs. It is the only voter, so it waits only for its own election.
func BenchmarkRestart(b *testing.B) {
	r := newTestCluster(b, 1, Timing{})
	seedJobs(b, r, "c1")
	b.ResetTimer()
	for range b.N {
		s := r.start("c1")
		r.leader()
		b.StopTimer()
		if s.Snapshot().Job(job.ID(restartJobs)) == nil {
			b.Fatal("the last job is missing")
		}
		r.stop("c1")
		b.StartTimer()
	}
}
