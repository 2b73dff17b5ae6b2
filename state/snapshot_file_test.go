package state

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"sync"
	"testing"

	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
)

// newPopulatedHarness returns a harness with data in every table.
func richWorld(t tester) *world {
	w := newWorld(t)
	a := w.submit(nil)
	w.start(a, "n1", "n2")
	for range 3 {
		w.must(&StepCreate{Job: a, Step: stepOn(w, "n1", 0)})
	}
	w.must(&StepEnd{Job: a, Step: 2})
	w.must(&StepEnd{Job: a, Step: 0, ExitCode: 1})
	b := w.submit(func(n *NewJob) {
		n.Owner.UID = 2000
		n.Owner.Groups = []uint32{1, 2}
	})
	w.start(b, "n3")
	w.exit(b, 1)
	w.submit(func(n *NewJob) { n.Deps = []job.Dependency{{Kind: job.DependAfterOK, On: a, Task: job.NoTask}} })
	arr := w.submit(func(n *NewJob) {
		n.Tasks = bitset.Range(0, 10)
		n.Range = "0-9"
	})
	w.must(w.startCmd(arr, 0, 1, "n1"))
	e := NewEnvelope(&Submit{Jobs: []NewJob{newJob()}}, w.by, RequestID{9})
	w.apply(e)
	w.apply(NewEnvelope(&End{Targets: []Target{{Job: 99}, {Job: a}}, To: job.Cancelled}, w.by, RequestID{8}))
	w.must(&Promise{Set: []Planned{{Job: w.submit(nil), Task: job.NoTask, Start: w.now, Partition: "debug", Nodes: []PlannedShare{{Node: 1, CPUs: 2, Devices: []uint64{1}}}}}})
	w.must(&Reservation{Create: true, Value: partition.Reservation{Name: "r", Start: 1, End: 2, Nodes: []job.NodeID{1, 3}}})
	return w
}

// newManyJobsHarness returns a harness whose jobs span several snapshot sections that have owners
// and requests in common.
func manyJobs(t tester) *world {
	w := newWorld(t)
	for i := range 9000 {
		id := w.submit(func(n *NewJob) {
			n.Owner.UID = uint32(1000 + i%3)
			n.Request.Name = fmt.Sprint("name", i%7)
			n.Request.Batch.Script = job.Hash{byte(i % 5)}
		})
		if i%10 == 0 {
			w.cancel(Target{Job: id})
		}
	}
	return w
}

func snapshot(t tester, r *Snapshot) []byte {
	t.Helper()
	var b bytes.Buffer
	if err := r.WriteSnapshot(&b); err != nil {
		t.Fatalf("%v", err)
	}
	return b.Bytes()
}

func restored(t tester, b []byte) *Machine {
	t.Helper()
	m := New()
	if err := m.RestoreTogether(bytes.NewReader(b), together); err != nil {
		t.Fatalf("%v", err)
	}
	return m
}

// runConcurrently is a ParallelFunc that runs each task in its own goroutine.
func together(tasks ...func()) {
	var all sync.WaitGroup
	for _, task := range tasks {
		all.Go(task)
	}
	all.Wait()
}

func TestSnapshotRestores(t *testing.T) {
	for name, w := range map[string]*world{"rich": richWorld(t), "many": manyJobs(t), "empty": {m: New()}} {
		b := snapshot(t, w.m.Snapshot())
		m := restored(t, b)
		sameRoots(t, w.m.Snapshot(), m.Snapshot())
		if a, b := refs(w.m), refs(m); !maps.Equal(a, b) {
			t.Errorf("%s: reference counts = %v, want %v", name, b, a)
		}
		if name == "many" && len(b) < 2*sectionSize {
			t.Errorf("snapshot of %d bytes is too small to span several sections", len(b))
		}
		if again := snapshot(t, m.Snapshot()); !bytes.Equal(b, again) {
			t.Errorf("%s: the restored state produces a different snapshot file", name)
		}
	}
}

// testdata/snapshot-format1 holds the state of newPopulatedHarness, written by commit 3f14003.
func TestOldSnapshotRestores(t *testing.T) {
	old, err := os.ReadFile("testdata/snapshot-format1")
	if err != nil {
		t.Fatal(err)
	}
	m, want := restored(t, old), restored(t, snapshot(t, richWorld(t).m.Snapshot()))
	sameRoots(t, want.Snapshot(), m.Snapshot())
	if a, b := refs(want), refs(m); !maps.Equal(a, b) {
		t.Errorf("reference counts = %v, want %v", b, a)
	}
}

// refCounts returns the reference count of each interned owner and request.
func refs(m *Machine) map[Hash]int {
	out := map[Hash]int{}
	for sum, o := range m.owners {
		out[sum] = o.refs
	}
	for sum, q := range m.requests {
		out[sum] = q.refs
	}
	return out
}

// Corrupting any byte of a snapshot file, or truncating it anywhere, makes Restore fail and leaves
// the machine unchanged.
func TestDamagedSnapshots(t *testing.T) {
	good := snapshot(t, richWorld(t).m.Snapshot())
	m := New()
	before := m.Snapshot().Hash()
	try := func(b []byte, what string, at int) {
		err := m.Restore(bytes.NewReader(b))
		if err == nil {
			t.Fatalf("%s at byte %d of %d was not detected", what, at, len(good))
		}
		if m.Snapshot().Hash() != before || m.Snapshot().JobCount() != 0 {
			t.Fatalf("%s at byte %d changed the machine", what, at)
		}
	}
	for i := range good {
		bad := bytes.Clone(good)
		bad[i] ^= 0x10
		try(bad, "corruption", i)
		try(good[:i], "truncation", i)
	}
	try(append(bytes.Clone(good), 0), "trailing byte", len(good))
	if err := m.Restore(bytes.NewReader(good[:len(good)-1])); !errors.Is(err, ErrDamaged) {
		t.Errorf("truncated snapshot: got %v, want ErrCorruptSnapshot", err)
	}
}

// A published snapshot is not affected by later entries.
func TestRootsDoNotChange(t *testing.T) {
	w := richWorld(t)
	old := w.m.Snapshot()
	before := snapshot(t, old)
	w.register("n1", "boot2")
	w.cancel(Target{Job: 4})
	w.submit(nil)
	if !bytes.Equal(before, snapshot(t, old)) {
		t.Error("published snapshot was modified")
	}
	sameRoots(t, restored(t, before).Snapshot(), old)
}

// checkSameSnapshots compares the stored and the derived data of two snapshots.
func sameRoots(t tester, a, b *Snapshot) {
	t.Helper()
	if a.Index() != b.Index() || a.Now() != b.Now() || a.Hash() != b.Hash() {
		t.Fatalf("index %d, now %d, hash %x; want %d, %d, %x", b.Index(), b.Now(), b.Hash(), a.Index(), a.Now(), a.Hash())
	}
	for k := range a.indices {
		x := keysOf(a, indexKind(k))
		y := keysOf(b, indexKind(k))
		if len(x) != len(y) {
			t.Fatalf("index %d: %v\nwant %v", k, y, x)
		}
		for i := range x {
			if x[i] != y[i] {
				t.Fatalf("index %d: entry %d is %v, want %v", k, i, y[i], x[i])
			}
		}
	}
	sameDerived(t, a, b)
}

// indexKeys returns the keys of an index. It zeroes the end time of arrays in byFinish, because an
// end that was undone by a requeue is not stored and cannot be restored.
func keysOf(r *Snapshot, k indexKind) []key {
	var out []key
	r.indices[k].Scan(func(e key) bool {
		if j := r.Job(e.jobOf()); k == byFinish && j != nil && j.Array.JobID != 0 {
			e.a = 0
		}
		out = append(out, e)
		return true
	})
	return out
}
