package ctld

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
	boltdb "github.com/hashicorp/raft-boltdb/v2"

	"muster/api"
	"muster/api/identity"
	"muster/api/pb"
	"muster/state"
)

// damage changes the user's name in the log of a controller that is down, as a
// fault of its disk or memory might: when it starts, it makes another state of it.
func (cs *controllers) damage(name string) {
	cs.t.Helper()
	db, err := boltdb.NewBoltStore(filepath.Join(cs.dir, name, "raft.db"))
	if err != nil {
		cs.t.Fatal(err)
	}
	changed := 0
	first, err1 := db.FirstIndex()
	last, err2 := db.LastIndex()
	for i := first; i <= last; i++ {
		var l raft.Log
		if err := db.GetLog(i, &l); err != nil {
			cs.t.Fatal(err)
		}
		text := strings.ReplaceAll(string(l.Data), alice.User, "erica")
		if text == string(l.Data) {
			continue
		}
		changed++
		l.Data = []byte(text)
		if err := db.StoreLog(&l); err != nil {
			cs.t.Fatal(err)
		}
	}
	if err := errors.Join(err1, err2, db.Close()); err != nil || changed == 0 {
		cs.t.Fatalf("%d entries changed: %v", changed, err)
	}
}

// A replica with a majority against it stops, keeps its state, and does not come
// back with it; the others go on.
func TestAReplicaThatDiffersStops(t *testing.T) {
	cs := newControllers(t, 3)
	cs.start(cs.names...)
	cs.leader()
	_, index := cs.submit(1, "c1")
	cs.wait("c3 has the job", func() bool { return cs.up["c3"].Snapshot().Index() >= index })
	cs.stop("c3")
	cs.damage("c3")
	cs.start("c3")
	r := cs.up["c3"]
	delete(cs.up, "c3") // it ends by itself
	cs.wait("c3 stops", func() bool { return len(r.done) > 0 })
	if err := <-r.done; err == nil || !strings.Contains(err.Error(), "majority") {
		t.Errorf("c3 ended with %v, want that a majority has another state", err)
	}
	files, _ := filepath.Glob(filepath.Join(cs.dir, "c3", "diverged-*.snapshot"))
	if len(files) != 1 {
		t.Fatalf("states kept: %q, want one", files)
	}
	f, err := os.Open(files[0])
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	m := state.New()
	if err := m.Restore(f); err != nil || m.Snapshot().Index() < index {
		t.Errorf("the state that was kept: index %d, want at least %d; %v", m.Snapshot().Index(), index, err)
	}
	if _, _, err := open(cs.config("c3")); err == nil || !strings.Contains(err.Error(), files[0]) {
		t.Errorf("the same data directory again: %v, want a refusal that names %s", err, files[0])
	}
	cs.submit(2, "c1")
	if err := os.RemoveAll(filepath.Join(cs.dir, "c3")); err != nil {
		t.Fatal(err)
	}
	cs.start("c3")
	cs.wait("c3, started anew, has the state of c1", func() bool {
		return cs.up["c3"].Snapshot().Index() >= index && cs.up["c3"].Snapshot().Hash() == cs.up["c1"].Snapshot().Hash()
	})
}

// While two differ and the third is down, nobody takes changes; when it is back,
// the one that is wrong stops and the others go on.
func TestWritingStopsWithoutAMajorityForAState(t *testing.T) {
	cs := newControllers(t, 3)
	cs.start(cs.names...)
	cs.leader()
	_, index := cs.submit(1, "c1")
	cs.wait("all have the job", func() bool {
		return cs.up["c2"].Snapshot().Index() >= index && cs.up["c3"].Snapshot().Index() >= index
	})
	cs.stop("c3")
	cs.stop("c2")
	cs.damage("c2")
	cs.start("c2")
	cs.leader()
	c1 := cs.client(identity.Login, "login", "c1")
	var end *api.End
	n := byte(1)
	cs.wait("a submit is refused because states differ", func() bool {
		n++
		r, body := submission(n)
		_, end = call(t, c1, alice, r, body)
		return end.Err != nil && strings.Contains(end.Err.Text, "takes no changes")
	})
	if end.Err.Kind != api.ErrUnavailable || end.Err.Hint == "" {
		t.Errorf("refused with %+v, want unavailable and what to do", end.Err)
	}
	if _, end := call(t, c1, other, api.Call{Method: api.MethodJobs}, &api.JobQuery{}); end.Err != nil {
		t.Errorf("a read: %+v", end.Err)
	}
	if !cs.up["c1"].store.Held() && !cs.up["c2"].store.Held() {
		t.Error("neither says that changes are held")
	}
	r := cs.up["c2"]
	delete(cs.up, "c2") // it ends by itself
	cs.start("c3")
	cs.wait("c2 stops", func() bool { return len(r.done) > 0 })
	if err := <-r.done; err == nil || !strings.Contains(err.Error(), "majority") {
		t.Errorf("c2 ended with %v, want that a majority has another state", err)
	}
	cs.submit(n+1, "c1")
}

func TestHashesAreForControllers(t *testing.T) {
	cs := newControllers(t, 1)
	cs.start("c1")
	leader, _ := cs.leader()
	in := &pb.HashesRequest{Index: []uint64{leader.Snapshot().Index()}}
	if _, err := cs.client(identity.Login, "login", "c1").Hashes(t.Context(), in); err == nil {
		t.Error("a login host was answered")
	}
	c := cs.client(identity.Controller, "c1", "c1")
	if out, err := c.Hashes(t.Context(), in); err != nil || len(out.Hashes) != 1 || out.Hashes[0].Index != in.Index[0] {
		t.Errorf("a controller got %v, %v; want one hash", out, err)
	}
	in.Index = make([]uint64, maxHashIndexes+1)
	if _, err := c.Hashes(t.Context(), in); err == nil {
		t.Error("too many indices were taken")
	}
}
