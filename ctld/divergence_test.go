package ctld

import (
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/api"
	"muster/api/identity"
	"muster/api/pb"
	"muster/ctld/store"
	"muster/state"
)

// skipSubmissions removes the submissions from the Raft log of only one stopped controller, so that
// its state diverges when it restarts.
func (tc *testCluster) skipSubmissions(name string) {
	tc.t.Helper()
	log, err := store.OpenOfflineLog(store.Config{Cluster: "test", Name: name, Dir: filepath.Join(tc.dir, name), Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		tc.t.Fatal(err)
	}
	skipped := 0
	for i := log.First; i <= log.Last; i++ {
		e, err := log.Read(i)
		if err != nil {
			tc.t.Fatal(err)
		}
		if e.Entry == nil {
			continue
		}
		at := slices.IndexFunc(e.Entry.Commands, func(c state.Envelope) bool { return c.Kind == state.KindSubmit })
		if at < 0 {
			continue
		}
		if _, err := log.Skip(e, []int{at}); err != nil {
			tc.t.Fatal(err)
		}
		skipped++
	}
	if err := log.Close(); err != nil || skipped == 0 {
		tc.t.Fatalf("%d submissions skipped: %v", skipped, err)
	}
}

// A replica that a quorum contradicts shuts down, saves its state for inspection and refuses to
// restart with it. The others continue, and it can rejoin them.
func TestDivergence_DivergedReplicaStopsAndRejoins(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.start(tc.names...)
	tc.waitLeader()
	_, index := tc.submit(1, "c1")
	tc.waitFor("c3 has the job", func() bool { return tc.running["c3"].Snapshot().Index() >= index })
	tc.stop("c3")
	tc.skipSubmissions("c3")
	tc.start("c3")
	r := tc.running["c3"]
	delete(tc.running, "c3") // it exits on its own
	tc.waitFor("c3 stops", func() bool { return len(r.done) > 0 })
	if err := <-r.done; err == nil || !strings.Contains(err.Error(), "majority") {
		t.Errorf("c3 exited with %v, want an error that the majority has a different state", err)
	}
	files, _ := filepath.Glob(filepath.Join(tc.dir, "c3", "diverged-*.snapshot"))
	if len(files) != 1 {
		t.Fatalf("got saved states %q, want one", files)
	}
	f, err := os.Open(files[0])
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	m := state.New()
	if err := m.Restore(f); err != nil || m.Snapshot().Index() < index {
		t.Errorf("saved state: got index %d, want at least %d; error %v", m.Snapshot().Index(), index, err)
	}
	if _, _, err := open(tc.config("c3")); err == nil || !strings.Contains(err.Error(), files[0]) {
		t.Errorf("reopening the data directory: got %v, want an error that names %s", err, files[0])
	}
	tc.submit(2, "c1")
	data := tc.config("c3").Data
	archive, err := store.AllowRejoin(data, time.Now(), func() error { return nil })
	if err != nil {
		t.Fatal(err)
	}
	// The first start fails at its last step, and the second must not mistake the new log for the old.
	obstacle := filepath.Join(archive, "state.snapshot")
	if err := os.MkdirAll(obstacle, 0o700); err != nil {
		t.Fatal(err)
	}
	if _, _, err := open(tc.config("c3")); err == nil {
		t.Fatal("c3 starts although its saved state cannot be moved")
	}
	if err := os.Remove(obstacle); err != nil {
		t.Fatal(err)
	}
	tc.stop("c1")
	tc.stop("c2")
	tc.start("c3")
	if got, want := tc.running["c3"].store.RaftStatus().Term, r.store.RaftStatus().Term; got != want {
		t.Errorf("c3 starts in term %d, want its last term %d", got, want)
	}
	if _, err := os.Stat(filepath.Join(data, "newcomer")); err != nil {
		t.Errorf("c3 may vote with an empty log: %v", err)
	}
	kept, err := store.OpenOfflineLog(store.Config{Cluster: "test", Name: "c3", Dir: archive, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	if err := kept.Close(); err != nil || kept.First != 1 || kept.Last < index {
		t.Errorf("the kept log has entries %d to %d, want 1 to at least %d; error %v", kept.First, kept.Last, index, err)
	}
	tc.start("c1", "c2")
	tc.waitFor("c3 has the same state as c1", func() bool {
		return tc.running["c3"].Snapshot().Index() >= index && tc.running["c3"].Snapshot().Hash() == tc.running["c1"].Snapshot().Hash()
	})
}

// While two replicas differ and the third is down, writes are suspended. When the third returns,
// the corrupt one shuts down and the others continue.
func TestDivergence_SuspendsWritesWithoutQuorum(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.start(tc.names...)
	tc.waitLeader()
	_, index := tc.submit(1, "c1")
	tc.waitFor("all have the job", func() bool {
		return tc.running["c2"].Snapshot().Index() >= index && tc.running["c3"].Snapshot().Index() >= index
	})
	tc.stop("c3")
	tc.stop("c2")
	tc.skipSubmissions("c2")
	tc.start("c2")
	tc.waitLeader()
	c1 := tc.client(identity.Login, "login", "c1")
	var end *api.End
	n := byte(1)
	tc.waitFor("a submit is rejected because the states differ", func() bool {
		n++
		r, body := newSubmit(n)
		_, end = call(t, c1, alice, r, body)
		return end.Err != nil && strings.Contains(end.Err.Text, "is not accepting changes")
	})
	if end.Err.Kind != api.ErrUnavailable || end.Err.Hint == "" {
		t.Errorf("got %+v, want ErrUnavailable with a hint", end.Err)
	}
	if _, end := call(t, c1, bobCaller, api.Call{Method: api.MethodJobs.Name}, &api.JobQuery{}); end.Err != nil {
		t.Errorf("read while writes are suspended: %+v", end.Err)
	}
	if !tc.running["c1"].store.WritesBlocked() && !tc.running["c2"].store.WritesBlocked() {
		t.Error("neither controller reports that writes are suspended")
	}
	r := tc.running["c2"]
	delete(tc.running, "c2") // it exits on its own
	tc.start("c3")
	tc.waitFor("c2 stops", func() bool { return len(r.done) > 0 })
	if err := <-r.done; err == nil || !strings.Contains(err.Error(), "majority") {
		t.Errorf("c2 exited with %v, want an error that the majority has a different state", err)
	}
	tc.submit(n+1, "c1")
}

func TestHashes_OnlyForControllers(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 1)
	tc.start("c1")
	leader, _ := tc.waitLeader()
	in := &pb.HashesRequest{Indexes: []uint64{leader.Snapshot().Index()}}
	if _, err := tc.client(identity.Login, "login", "c1").Hashes(t.Context(), in); err == nil {
		t.Error("a login host was allowed to request hashes")
	}
	c := tc.client(identity.Controller, "c1", "c1")
	if out, err := c.Hashes(t.Context(), in); err != nil || len(out.Hashes) != 1 || out.Hashes[0].Index != in.Indexes[0] {
		t.Errorf("a controller got %v, %v; want one hash", out, err)
	}
	in.Indexes = make([]uint64, maxHashIndexes+1)
	if _, err := c.Hashes(t.Context(), in); err == nil {
		t.Error("a request with too many indexes was accepted")
	}
}
