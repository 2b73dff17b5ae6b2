package store

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"muster/state"
)

func (r *testCluster) offlineConfig(name string) Config {
	return Config{Cluster: "test", Name: name, Dir: filepath.Join(r.dir, name), Members: r.voters, Log: discardLogger()}
}

// editLog calls edit with the log of a stopped replica.
func (r *testCluster) editLog(name string, edit func(*OfflineLog) error) {
	r.t.Helper()
	l, err := OpenOfflineLog(r.offlineConfig(name))
	if err != nil {
		r.t.Fatal(err)
	}
	if err := errors.Join(edit(l), l.Close()); err != nil {
		r.t.Fatal(err)
	}
}

// plantPoison appends two entries to the log of a stopped replica: one with a command that cannot
// be applied between submissions 101 and 102, and one with submission 103. It returns the index of
// the first.
func (r *testCluster) plantPoison(name string) (index uint64) {
	r.editLog(name, func(l *OfflineLog) error {
		last, err := l.Read(l.Last)
		if err != nil {
			return err
		}
		before, _ := submission(101)
		after, _ := submission(102)
		later, _ := submission(103)
		poison := state.Envelope{Kind: state.KindTerminate, Body: []byte{0xff}, RequestID: state.RequestID{9}}
		index = l.Last + 1
		return l.store.log.StoreLogs([]*raft.Log{
			{Index: index, Term: last.Raft.Term, Data: (&state.Entry{Commands: []state.Envelope{before, poison, after}}).Encode(nil)},
			{Index: index + 1, Term: last.Raft.Term, Data: (&state.Entry{Commands: []state.Envelope{later}}).Encode(nil)},
		})
	})
	return index
}

func (r *testCluster) skip(name string, index uint64, position int) {
	r.editLog(name, func(l *OfflineLog) error {
		e, err := l.Read(index)
		if err == nil {
			_, err = l.Skip(e, []int{position})
		}
		return err
	})
}

// c1 and c2 have the entry and c3 lacks it. The skip is forgotten on c2 at first.
func TestSkip_ThreeReplicas(t *testing.T) {
	r := newTestCluster(t, 3, Timing{})
	r.startAll()
	r.configure()
	_, index := r.submit(1)
	for _, v := range r.voters {
		if _, err := r.up[v.Name].WaitIndex(testContext(t), index); err != nil {
			t.Fatal(err)
		}
		r.up[v.Name].catchUp.markCaughtUp()
	}
	for _, v := range r.voters {
		r.stop(v.Name)
	}
	index = r.plantPoison("c1")
	if other := r.plantPoison("c2"); other != index {
		t.Skipf("an election during the shutdown left logs of %d and %d entries", index, other)
	}
	r.skip("c1", index, 1)
	r.skip("c1", index, 1) // changes nothing
	r.start("c1")
	r.start("c3")
	r.submit(2)
	forgot := r.start("c2")
	select {
	case <-forgot.Failed():
	case <-testContext(t).Done():
		t.Fatal("the replica without the skip did not stop")
	}
	if err := forgot.Err(); !strings.Contains(err.Error(), "skip-entry") {
		t.Errorf("the error names no remedy: %v", err)
	}
	r.stop("c2")
	r.skip("c2", index, 1)
	r.start("c2")

	retry, _ := submission(3)
	retry.RequestID = state.RequestID{9}
	res, last := r.commit(retry)
	if !res.Duplicate || res.Code != state.Invalid {
		t.Errorf("retry of the skipped request: got %+v, want its stored error", res)
	}
	hashes := map[state.Hash]bool{}
	for name, s := range r.up {
		snap, err := s.WaitIndex(testContext(t), last)
		if err != nil || snap.JobCount() != 5 {
			t.Fatalf("%s does not have all 5 jobs (error: %v)", name, err)
		}
		hashes[snap.Hash()] = true
	}
	if len(hashes) != 1 {
		t.Error("the replicas differ")
	}
}

// Recover must neither drop the log behind an entry that it cannot apply, nor ignore a skip.
func TestSkip_Recover(t *testing.T) {
	r := newTestCluster(t, 1, Timing{})
	r.startAll()
	r.configure()
	r.stop("c1")
	index := r.plantPoison("c1")
	if _, err := Recover(r.offlineConfig("c1"), noAmendment); err == nil || !strings.Contains(err.Error(), "skip-entry") {
		t.Fatalf("got %v, want an error that names the remedy", err)
	}
	r.skip("c1", index, 1)
	if _, err := Recover(r.offlineConfig("c1"), noAmendment); err != nil {
		t.Fatal(err)
	}
	if n := r.start("c1").Snapshot().JobCount(); n != 3 {
		t.Errorf("got %d jobs, want 3", n)
	}
}

func TestApply_PanicStopsTheReplica(t *testing.T) {
	s := &Store{cfg: Config{Log: discardLogger()}, blobs: &blobStore{}, failed: make(chan struct{})}
	f := newFSM(s)
	f.machine = nil
	f.apply(&raft.Log{Index: 7, Data: (&state.Entry{}).Encode(nil)})
	if err := s.Err(); err == nil || !strings.Contains(err.Error(), "entry 7: panic") || !strings.Contains(err.Error(), "skip-entry") {
		t.Errorf("got %v, want the index and the remedy", err)
	}
}

func TestSnapshot_UnreadableIsDiscarded(t *testing.T) {
	r := newTestCluster(t, 1, Timing{})
	s := r.start("c1")
	r.configure()
	for n := range 3 {
		r.submit(n)
		if err := s.Compact(); err != nil {
			t.Fatal(err)
		}
	}
	r.stop("c1")
	r.editLog("c1", func(l *OfflineLog) error {
		before, _ := l.snaps.List()
		_, trans := raft.NewInmemTransport("")
		sink, err := l.snaps.Create(raft.SnapshotVersionMax, 99, 9, raftConfiguration(r.voters), 1, trans)
		if err != nil {
			return err
		}
		sink.Write([]byte("junk ahead of the state"))
		if err := (&fsmSnapshot{fsm: l.store.fsm, snap: l.store.Snapshot()}).Persist(sink); err == nil || l.store.SnapshotFailures() != 1 {
			t.Errorf("Persist returned %v and counted %d failures", err, l.store.SnapshotFailures())
		}
		after, err := l.snaps.List()
		if len(before) != retainedSnapshots || len(after) != len(before) || after[0].ID != before[0].ID || after[1].ID != before[1].ID {
			t.Errorf("snapshots changed from %v to %v", before, after)
		}
		return err
	})
}

func TestOpen_DamagedFilesNameRemedy(t *testing.T) {
	replace := func(old, new string) func([]byte) []byte {
		return func(b []byte) []byte { return []byte(strings.ReplaceAll(string(b), old, new)) }
	}
	r := newTestCluster(t, 1, Timing{})
	s := r.start("c1")
	r.configure()
	if err := s.Compact(); err != nil {
		t.Fatal(err)
	}
	r.submit(77)
	r.stop("c1")
	r.editLog("c1", func(*OfflineLog) error { return nil }) // moves all entries to raft.db
	for _, test := range []struct {
		name, glob, want string
		damage           func([]byte) []byte
	}{
		{"entry", logFileName, logFileName, replace("echo 77", "echo 78")},
		{"stable key", logFileName, logFileName, replace("CurrentTerm", "CurrentTern")},
		{"zeroed pages", logFileName, logFileName, func(b []byte) []byte { return append(b[:8192], make([]byte, len(b)-8192)...) }},
		{"snapshot", "snapshots/*/state.bin", "snapshots", replace("debug", "dabug")},
	} {
		paths, _ := filepath.Glob(filepath.Join(r.dir, "c1", test.glob))
		intact, err := os.ReadFile(paths[0])
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(paths[0], test.damage([]byte(string(intact))), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err = Recover(r.offlineConfig("c1"), noAmendment)
		if err == nil || !strings.Contains(err.Error(), test.want) || !strings.Contains(err.Error(), "muster restore") {
			t.Fatalf("%s: got %v, want the file and the remedy", test.name, err)
		}
		if err := os.WriteFile(paths[0], intact, 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func noAmendment(*state.Machine, uint64) error { return nil }
