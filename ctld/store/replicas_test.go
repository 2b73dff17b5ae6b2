package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"muster/api/identity"
	"muster/api/rpc"
	"muster/conf/settings"
	"muster/job"
	"muster/partition"
	"muster/state"
	"muster/test/framework/poll"
)

// testCluster runs the stores of one cluster in this process, with real TLS over loopback and real
// files.
type testCluster struct {
	t      testing.TB
	dir    string
	voters []Member
	timing Timing

	mu    sync.Mutex // needed because stores fetch blobs from each other
	up    map[string]*Store
	ports map[string]*rpc.Listener
	ids   map[string]*identity.Identity
}

// tlsStreamLayer is the Raft stream layer of a store under test.
type tlsStreamLayer struct {
	net.Listener
	id *identity.Identity
}

// Dial implements raft.StreamLayer.
func (r tlsStreamLayer) Dial(addr raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	return rpc.NewTransport(r.id).DialRaft(string(addr), timeout)
}

func discardLogger() *slog.Logger { return slog.New(slog.DiscardHandler) }

// newTestCluster creates certificates and listeners for n controllers.
func newTestCluster(t testing.TB, n int, timing Timing) *testCluster {
	t.Helper()
	a, err := identity.NewAuthority("test", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	r := &testCluster{t: t, dir: t.TempDir(), timing: timing, up: map[string]*Store{},
		ports: map[string]*rpc.Listener{}, ids: map[string]*identity.Identity{}}
	for i := range n {
		name := fmt.Sprintf("c%d", i+1)
		certs := filepath.Join(r.dir, name+"-certs")
		if err := a.Issue(certs, identity.Controller, name, time.Now()); err != nil {
			t.Fatal(err)
		}
		if r.ids[name], err = identity.Load(certs); err != nil {
			t.Fatal(err)
		}
		if r.ports[name], err = rpc.NewTransport(r.ids[name]).Listen("127.0.0.1:0", discardLogger()); err != nil {
			t.Fatal(err)
		}
		r.voters = append(r.voters, Member{Name: name, Address: r.ports[name].Addr().String(), Votes: true})
	}
	t.Cleanup(func() {
		for name := range r.up {
			r.stop(name)
		}
		for _, p := range r.ports {
			if p != nil {
				p.Close()
			}
		}
	})
	return r
}

// start opens a store.
func (r *testCluster) start(name string) *Store {
	r.t.Helper()
	if r.ports[name] == nil {
		var err error
		if r.ports[name], err = rpc.NewTransport(r.ids[name]).Listen(r.address(name), discardLogger()); err != nil {
			r.t.Fatal(err)
		}
	}
	s, err := Open(Config{Cluster: "test", Name: name, Dir: filepath.Join(r.dir, name), Members: r.voters,
		Stream: tlsStreamLayer{r.ports[name].Raft(), r.ids[name]}, Timing: r.timing, Log: discardLogger(),
		FetchBlob: func(_ context.Context, h job.Hash) ([]byte, error) { return r.fetch(name, h) }})
	if err != nil {
		r.t.Fatal(err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.up[name] = s
	return s
}

func (r *testCluster) startAll() {
	for _, v := range r.voters {
		r.start(v.Name)
	}
}

func (r *testCluster) address(name string) string {
	for _, v := range r.voters {
		if v.Name == name {
			return v.Address
		}
	}
	r.t.Fatalf("no replica %s", name)
	return ""
}

func (r *testCluster) fetch(self string, h job.Hash) ([]byte, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for name, s := range r.up {
		if name != self {
			if data, err := s.LocalBlob(h); err == nil {
				return data, nil
			}
		}
	}
	return nil, errors.New("no replica has the blob")
}

// stop shuts a store down without transferring leadership, like a crash. Unsynced data survives,
// because the process does; other tests cover that case.
func (r *testCluster) stop(name string) {
	r.mu.Lock()
	s := r.up[name]
	delete(r.up, name)
	r.mu.Unlock()
	if s == nil {
		return
	}
	s.stop()
	if err := s.raft.Shutdown().Error(); err != nil {
		r.t.Error(err)
	}
	close(s.down)
	s.tasks.Wait()
	if err := errors.Join(s.trans.Close(), s.bolt.Close(), s.blobs.close(), r.ports[name].Close()); err != nil {
		r.t.Error(err)
	}
	r.ports[name] = nil
}

// leader waits for a leader and returns it.
func (r *testCluster) leader() *Store {
	r.t.Helper()
	for deadline := time.Now().Add(30 * time.Second); time.Now().Before(deadline); time.Sleep(5 * time.Millisecond) {
		r.mu.Lock()
		for _, s := range r.up {
			if s.LeaderTerm() != 0 {
				r.mu.Unlock()
				return s
			}
		}
		r.mu.Unlock()
	}
	r.t.Fatal("no leader after 30 s")
	return nil
}

// testContext returns a context with a 30-second timeout.
func testContext(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	t.Cleanup(cancel)
	return ctx
}

// commit proposes a command to the current leader, retrying until it is committed.
func (r *testCluster) commit(e state.Envelope, blobs ...state.Blob) (state.Result, uint64) {
	r.t.Helper()
	var err error
	for range 1000 {
		var res state.Result
		var index uint64
		if res, index, err = r.leader().Propose(testContext(r.t), e, blobs...); err == nil {
			return res, index
		}
		time.Sleep(5 * time.Millisecond)
	}
	r.t.Fatalf("not committed after 1000 tries: %v", err)
	return state.Result{}, 0
}

// configure gives the cluster a partition and a node.
func (r *testCluster) configure() {
	r.t.Helper()
	c := settings.Cluster{Name: "test", TimeZone: "UTC",
		Nodes:      []partition.Node{{Name: "n1", Declared: partition.Hardware{Sockets: 1, CoresPerSocket: 4, ThreadsPerCore: 1, CPUs: 4, MemoryMB: 1000}}},
		Partitions: []partition.Partition{{Name: "debug", NodeList: "n1", Default: true}},
		Timers:     settings.Timers{MinJobAge: 300}}
	if res, _ := r.commit(state.NewEnvelope(&state.Configure{Cluster: c}, state.Actor{}, state.RequestID{})); res.Code != state.OK {
		r.t.Fatalf("configure: %+v", res)
	}
}

// submission returns the n-th submit command, with a unique script.
func submission(n int) (state.Envelope, state.Blob) {
	script := fmt.Appendf(nil, "#!/bin/sh\necho %d\n%s", n, bytes.Repeat([]byte("# padding\n"), 20))
	blob := state.Blob{Hash: hashBlob(script), Data: script}
	req := state.RequestID{1, byte(n), byte(n >> 8), byte(n >> 16)}
	return state.NewEnvelope(&state.Submit{Jobs: []state.NewJob{{
		Owner:    job.Owner{UID: 1000, GID: 1000, User: "user", Group: "user"},
		Request:  job.Request{Name: fmt.Sprint("j", n), Partitions: []string{"debug"}, Batch: job.Batch{Script: blob.Hash, WorkDir: "/"}},
		Priority: 1,
	}}}, state.Actor{UID: 1000, User: "user"}, req), blob
}

func (r *testCluster) submit(n int) (job.ID, uint64) {
	r.t.Helper()
	e, blob := submission(n)
	e.FirstSent = r.leader().Now()
	res, index := r.commit(e, blob)
	if res.Code != state.OK || len(res.Jobs) != 1 {
		r.t.Fatalf("submit %d: %+v", n, res)
	}
	return res.Jobs[0], index
}

func TestFailover_KeepsAcknowledgedWrites(t *testing.T) {
	r := newTestCluster(t, 3, Timing{})
	r.startAll()
	r.configure()
	ids := map[job.ID]int{}
	var index uint64
	for round := range 3 {
		for n := range 20 {
			var id job.ID
			id, index = r.submit(round*20 + n)
			if was, taken := ids[id]; taken {
				t.Fatalf("job id %d given to submits %d and %d", id, was, round*20+n)
			}
			ids[id] = round*20 + n
		}
		lost := r.leader().cfg.Name
		r.stop(lost)
		snap, err := r.leader().WaitIndex(testContext(t), index)
		if err != nil {
			t.Fatal(err)
		}
		for id, n := range ids {
			if j := snap.Job(id); j == nil || j.Request.Name != fmt.Sprint("j", n) {
				t.Fatalf("after leader %s was killed, job %d (submit %d) is %+v", lost, id, n, j)
			}
		}
		r.start(lost)
	}
	// A retried request returns the same job.
	e, blob := submission(7)
	e.FirstSent = r.leader().Now()
	res, _ := r.commit(e, blob)
	if !res.Duplicate || len(res.Jobs) != 1 || ids[res.Jobs[0]] != 7 {
		t.Errorf("retry of submit 7 returned %+v", res)
	}
}

func TestRestartOfAllControllers(t *testing.T) {
	r := newTestCluster(t, 3, Timing{})
	r.startAll()
	r.configure()
	var ids []job.ID
	for n := range 30 {
		id, _ := r.submit(n)
		ids = append(ids, id)
	}
	before := r.leader().Snapshot().Now()
	for _, v := range r.voters {
		r.stop(v.Name)
	}
	r.startAll()
	s := r.leader()
	for _, id := range ids {
		if s.Snapshot().Job(id) == nil {
			t.Errorf("job %d is lost", id)
		}
	}
	if s.Now() < before {
		t.Errorf("state time went back from %d to %d", before, s.Now())
	}
}

func TestLateReplica_GetsSnapshotAndBlobs(t *testing.T) {
	r := newTestCluster(t, 3, Timing{SnapshotCommands: 50})
	for _, name := range []string{"c1", "c2"} {
		r.start(name)
	}
	r.configure()
	var hashes []job.Hash
	var index uint64
	for n := range 150 {
		_, blob := submission(n)
		hashes = append(hashes, blob.Hash)
		_, index = r.submit(n)
	}
	for _, s := range r.up {
		if _, err := s.WaitIndex(testContext(t), index); err != nil {
			t.Fatal(err)
		}
		rc := s.raft.ReloadableConfig()
		rc.TrailingLogs = 1
		if err := s.raft.ReloadConfig(rc); err != nil {
			t.Fatal(err)
		}
		if err := s.raft.Snapshot().Error(); err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
			t.Fatal(err)
		}
		if first, err := s.log.FirstIndex(); err != nil || first < 50 {
			t.Fatalf("the log of %s still begins at %d (%v): the test would prove nothing", s.cfg.Name, first, err)
		}
	}
	late := r.start("c3")
	snap, err := late.WaitIndex(testContext(t), index)
	if err != nil {
		t.Fatal(err)
	}
	if want := r.leader().Snapshot(); snap.Index() == want.Index() && snap.Hash() != want.Hash() {
		t.Errorf("at index %d its state differs from the leader's", snap.Index())
	}
	for _, h := range hashes {
		if _, err := late.Blob(testContext(t), h); err != nil {
			t.Errorf("script %x: %v", h, err)
		}
	}
	// Fetched blobs are stored locally, so the peers can be stopped.
	for _, name := range []string{"c1", "c2"} {
		r.stop(name)
	}
	for _, h := range hashes {
		if _, err := late.LocalBlob(h); err != nil {
			t.Errorf("script %x was not stored locally: %v", h, err)
		}
	}
}

// A controller that lost its disk had acknowledged entries that only it and the dead leader had.
// It must not elect the third controller, which lacks them.
func TestWipedReplica_WithholdsVoteUntilCaughtUp(t *testing.T) {
	r := newTestCluster(t, 3, Timing{})
	r.startAll()
	r.configure()
	leader := r.leader().cfg.Name
	var rest []string
	for _, v := range r.voters {
		if v.Name != leader {
			rest = append(rest, v.Name)
		}
	}
	behind := rest[0]
	wiped := rest[1]
	// A quorum may have committed everything so far without it, and a replica with an empty log never asks for votes.
	if _, err := r.up[behind].WaitIndex(testContext(t), r.leader().Snapshot().Index()); err != nil {
		t.Fatal(err)
	}
	r.stop(behind)
	var ids []job.ID
	for n := range 20 {
		id, _ := r.submit(n)
		ids = append(ids, id)
	}
	r.stop(wiped)
	r.stop(leader)
	if err := os.RemoveAll(filepath.Join(r.dir, wiped)); err != nil {
		t.Fatal(err)
	}
	r.start(behind)
	s := r.start(wiped)
	if !poll.Happens(20*time.Second, func() bool { return s.catchUp.refused.Load() >= 3 }) {
		t.Fatalf("%s was asked for a vote %d times in 20 s, want 3", wiped, s.catchUp.refused.Load())
	}
	if r.up[behind].LeaderTerm() != 0 || s.LeaderTerm() != 0 {
		t.Fatal("the controllers that lack acknowledged jobs elected a leader")
	}
	r.start(leader)
	for _, id := range ids {
		if r.leader().Snapshot().Job(id) == nil {
			t.Errorf("job %d is lost", id)
		}
	}
	// Once caught up it votes normally, even without the old leader.
	if _, err := s.WaitIndex(testContext(t), r.leader().Snapshot().Index()); err != nil {
		t.Fatal(err)
	}
	if !poll.Happens(20*time.Second, func() bool { return !s.catchUp.catchingUp.Load() }) {
		t.Fatal("still withholding its vote 20 s after catching up")
	}
	r.stop(r.leader().cfg.Name)
	r.submit(20)
}

func TestRestart_RestoresSnapshotAndLog(t *testing.T) {
	r := newTestCluster(t, 1, Timing{SnapshotCommands: 1 << 40})
	s := r.start("c1")
	r.configure()
	for n := range 40 {
		r.submit(n)
		if n == 20 {
			if err := s.Compact(); err != nil {
				t.Fatal(err)
			}
		}
	}
	want := s.Snapshot()
	r.stop("c1")
	s = r.start("c1")
	snap, err := s.WaitIndex(testContext(t), want.Index())
	if err != nil {
		t.Fatal(err)
	}
	if snap.Index() != want.Index() || snap.Hash() != want.Hash() {
		t.Errorf("restored to index %d hash %x, want %d %x", snap.Index(), snap.Hash(), want.Index(), want.Hash())
	}
	for n := range 40 {
		_, blob := submission(n)
		if got, err := s.LocalBlob(blob.Hash); err != nil || !bytes.Equal(got, blob.Data) {
			t.Errorf("script of submit %d: %v", n, err)
		}
	}
}

func TestLinearizableReads(t *testing.T) {
	r := newTestCluster(t, 3, Timing{})
	r.startAll()
	r.configure()
	s := r.leader()
	var readers sync.WaitGroup
	for range 50 {
		readers.Go(func() {
			if err := s.Verify(testContext(t)); err != nil {
				t.Error(err)
			}
		})
	}
	readers.Wait()
	for _, v := range r.voters {
		if v.Name != s.cfg.Name {
			if err := r.up[v.Name].Verify(testContext(t)); err == nil {
				t.Errorf("Verify succeeded on follower %s", v.Name)
			}
			r.stop(v.Name)
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	for s.LeaderTerm() != 0 && ctx.Err() == nil {
		if err := s.Verify(ctx); err != nil {
			return
		}
	}
	if ctx.Err() != nil {
		t.Error("Verify still succeeds on a leader without followers")
	}
}

func TestOpen_RejectsForeignDirectory(t *testing.T) {
	r := newTestCluster(t, 1, Timing{})
	r.start("c1")
	r.stop("c1")
	_, err := Open(Config{Cluster: "other", Name: "c1", Dir: filepath.Join(r.dir, "c1"), Members: r.voters, Log: discardLogger()})
	if err == nil {
		t.Fatal("Open accepted another cluster's directory")
	}
	t.Log(err)
}
