package state

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"sync"
	"testing"

	"muster/internal/taskset"
	"muster/job"
	"muster/partition"
)

// newPopulatedHarness returns a harness with data in every table.
func newPopulatedHarness(t tester) *harness {
	h := newHarness(t)
	a := h.submit(nil)
	h.start(a, "n1", "n2")
	for range 3 {
		h.must(&StepCreate{Job: a, Step: stepOn(h, "n1", 0)})
	}
	h.must(&StepEnd{Job: a, Step: 2})
	h.must(&StepEnd{Job: a, Step: 0, ExitCode: 1})
	b := h.submit(func(n *NewJob) {
		n.Owner.UID = 2000
		n.Owner.GroupNames = []string{"a", "b"}
	})
	h.start(b, "n3")
	h.exit(b, 1)
	h.submit(func(n *NewJob) { n.Deps = []job.Dependency{{Kind: job.DependAfterOK, On: a, Task: job.NoTask}} })
	arr := h.submit(func(n *NewJob) {
		n.Tasks = taskset.Range(0, 10)
	})
	h.must(h.startCmd(arr, 0, 1, "n1"))
	e := NewEnvelope(&Submit{Jobs: []NewJob{newJob()}}, h.actor, RequestID{9})
	h.apply(e)
	h.apply(NewEnvelope(&Terminate{Targets: []Target{{Job: 99}, {Job: a}}, FinalState: job.Cancelled}, h.actor, RequestID{8}))
	h.must(&UpdatePromises{Set: []PromisedStart{{Job: h.submit(nil), Task: job.NoTask, Start: h.now, Partition: "debug", Nodes: []PromisedShare{{Node: 1, CPUs: 2, GRES: []uint64{1}}}}}})
	h.must(&SetReservation{Create: true, Value: partition.Reservation{Name: "r", Start: 1, End: 2, Nodes: []job.NodeID{1, 3}}})
	return h
}

// newManyJobsHarness returns a harness whose jobs span several snapshot sections that have owners
// and requests in common.
func newManyJobsHarness(t tester) *harness {
	h := newHarness(t)
	for i := range 9000 {
		id := h.submit(func(n *NewJob) {
			n.Owner.UID = uint32(1000 + i%3)
			n.Request.Name = fmt.Sprint("name", i%7)
			n.Request.Batch.Script = job.Hash{byte(i % 5)}
		})
		if i%10 == 0 {
			h.cancel(Target{Job: id})
		}
	}
	return h
}

func encodeSnapshot(t tester, r *Snapshot) []byte {
	t.Helper()
	var b bytes.Buffer
	if err := r.WriteSnapshot(&b); err != nil {
		t.Fatalf("%v", err)
	}
	return b.Bytes()
}

func mustRestore(t tester, b []byte) *Machine {
	t.Helper()
	m := New()
	if err := m.RestoreParallel(bytes.NewReader(b), runConcurrently); err != nil {
		t.Fatalf("%v", err)
	}
	return m
}

// runConcurrently is a ParallelFunc that runs each task in its own goroutine.
func runConcurrently(tasks ...func()) {
	var all sync.WaitGroup
	for _, task := range tasks {
		all.Go(task)
	}
	all.Wait()
}

func TestRestore_RoundTrip(t *testing.T) {
	for name, h := range map[string]*harness{"rich": newPopulatedHarness(t), "many": newManyJobsHarness(t), "empty": {m: New()}} {
		b := encodeSnapshot(t, h.m.Snapshot())
		m := mustRestore(t, b)
		checkSameSnapshots(t, h.m.Snapshot(), m.Snapshot())
		if a, b := refCounts(h.m), refCounts(m); !maps.Equal(a, b) {
			t.Errorf("%s: reference counts = %v, want %v", name, b, a)
		}
		if name == "many" && len(b) < 2*sectionSize {
			t.Errorf("snapshot of %d bytes is too small to span several sections", len(b))
		}
		if again := encodeSnapshot(t, m.Snapshot()); !bytes.Equal(b, again) {
			t.Errorf("%s: the restored state produces a different snapshot file", name)
		}
	}
}

// refCounts returns the reference count of each interned owner and request.
func refCounts(m *Machine) map[Hash]int {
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
func TestRestore_DetectsCorruption(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	good := encodeSnapshot(t, newPopulatedHarness(t).m.Snapshot())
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
	if err := m.Restore(bytes.NewReader(good[:len(good)-1])); !errors.Is(err, ErrCorruptSnapshot) {
		t.Errorf("truncated snapshot: got %v, want ErrCorruptSnapshot", err)
	}
}

// A published snapshot is not affected by later entries.
func TestSnapshot_IsImmutable(t *testing.T) {
	h := newPopulatedHarness(t)
	old := h.m.Snapshot()
	before := encodeSnapshot(t, old)
	h.register("n1", "boot2")
	h.cancel(Target{Job: 4})
	h.submit(nil)
	if !bytes.Equal(before, encodeSnapshot(t, old)) {
		t.Error("published snapshot was modified")
	}
	restored := mustRestore(t, before).Snapshot()
	restored.quotas = old.quotas // by design, these follow the last command
	checkSameSnapshots(t, restored, old)
}

// checkSameSnapshots compares the stored and the derived data of two snapshots.
func checkSameSnapshots(t tester, a, b *Snapshot) {
	t.Helper()
	if a.Index() != b.Index() || a.Now() != b.Now() || a.Hash() != b.Hash() {
		t.Fatalf("index %d, now %d, hash %x; want %d, %d, %x", b.Index(), b.Now(), b.Hash(), a.Index(), a.Now(), a.Hash())
	}
	if !maps.Equal(a.quotas.users, b.quotas.users) || !maps.Equal(a.quotas.refs, b.quotas.refs) {
		t.Fatalf("quota usage %v, want %v", b.quotas.users, a.quotas.users)
	}
	for k := range a.indices {
		x := indexKeys(a, indexKind(k))
		y := indexKeys(b, indexKind(k))
		if len(x) != len(y) {
			t.Fatalf("index %d: %v\nwant %v", k, y, x)
		}
		for i := range x {
			if x[i] != y[i] {
				t.Fatalf("index %d: entry %d is %v, want %v", k, i, y[i], x[i])
			}
		}
	}
	checkSameDerived(t, a, b)
}

// indexKeys returns the keys of an index. It zeroes the end time of arrays in byFinish, because an
// end that was undone by a requeue is not stored and cannot be restored.
func indexKeys(r *Snapshot, k indexKind) []indexKey {
	var out []indexKey
	btreeOf(r.indices[k]).Scan(func(e indexKey) bool {
		if j := r.Job(e.jobID()); k == byFinish && j != nil && j.Array.JobID != 0 {
			e.a = 0
		}
		out = append(out, e)
		return true
	})
	return out
}
