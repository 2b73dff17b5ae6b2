package store

import (
	"bufio"
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"muster/internal/panics"
	"muster/internal/version"
	"muster/state"
)

// fsm applies Raft entries to the state machine. Raft calls it from a single goroutine; any
// goroutine may read snapshots and wait for changes.
type fsm struct {
	store   *Store
	machine *state.Machine
	decoder entryDecoder
	growth  *logGrowth
	hashes  hashRing
	guard   *panics.Guard

	applying    stopwatch // times each entry
	isRestoring atomic.Bool

	recordedVersion version.Cluster // see recordVersion

	mu      sync.Mutex
	changes chan struct{} // closed and replaced when a snapshot is published
}

// applyResult is the response that an entry's future returns to the batcher.
type applyResult struct {
	results []state.Result
	err     error
}

var _ raft.BatchingFSM = (*fsm)(nil)

func newFSM(s *Store) *fsm {
	return &fsm{store: s, machine: state.New(), changes: make(chan struct{}), growth: newLogGrowth(), guard: panics.NewGuard(s.cfg.Log)}
}

// ApplyBatch implements raft.BatchingFSM.
func (f *fsm) ApplyBatch(logs []*raft.Log) []any {
	out := make([]any, len(logs))
	for i, l := range logs {
		out[i] = f.apply(l)
	}
	f.publish()
	return out
}

// Apply implements raft.FSM.
func (f *fsm) Apply(l *raft.Log) any { return f.ApplyBatch([]*raft.Log{l})[0] }

func (f *fsm) apply(l *raft.Log) applyResult {
	if l.Type != raft.LogCommand {
		return applyResult{}
	}
	// After failing to apply an entry, a replica must not apply any later one.
	if err := f.store.Err(); err != nil {
		return applyResult{err: err}
	}
	f.applying.start()
	defer f.applying.stop()
	results, err := f.applyEntry(l)
	if err != nil {
		err = fmt.Errorf("apply Raft entry %d: %w", l.Index, err)
		f.store.fail(err)
		return applyResult{err: err}
	}
	return applyResult{results: results}
}

func (f *fsm) applyEntry(l *raft.Log) ([]state.Result, error) {
	e, err := f.decoder.decode(l.Data)
	if err != nil {
		return nil, f.rejectEntry(l, nil, err)
	}
	if len(e.Blobs) > 0 {
		f.store.disk.wait()
	}
	if err := f.store.blobs.putEntry(l.Data, e.Blobs); err != nil {
		return nil, err
	}
	results, err := f.applyGuarded(l.Index, e)
	if err != nil {
		return nil, f.rejectEntry(l, e, err)
	}
	f.growth.add(len(l.Data), len(e.Commands))
	f.recordHash(f.hashes.add)
	return results, f.recordVersion()
}

// recordHash passes the current index and state hash to record.
func (f *fsm) recordHash(record func(IndexHash)) {
	snap := f.machine.Snapshot()
	record(IndexHash{Index: snap.Index(), Hash: snap.Hash()})
}

// publish wakes all goroutines that are waiting for a new snapshot.
func (f *fsm) publish() {
	if f.store.LeaderTerm() == 0 {
		f.store.time.follow(f.machine.Snapshot().Now())
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	close(f.changes)
	f.changes = make(chan struct{})
}

// changed implements Store.Changed.
func (f *fsm) changed(snap *state.Snapshot) <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	// Check under the lock: a snapshot published after this check must take the lock to close
	// f.changes, so no wakeup is lost.
	if f.machine.Snapshot() != snap {
		ready := make(chan struct{})
		close(ready)
		return ready
	}
	return f.changes
}

// Snapshot implements raft.FSM. It only captures the immutable state, so it is cheap.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	// Raft counts a failed entry as applied, and would drop it and all later ones from the log.
	if err := f.store.Err(); err != nil {
		return nil, err
	}
	return &fsmSnapshot{fsm: f, snap: f.machine.Snapshot(), covered: f.growth.current()}, nil
}

// Restore implements raft.FSM.
func (f *fsm) Restore(r io.ReadCloser) error {
	f.isRestoring.Store(true)
	defer f.isRestoring.Store(false)
	f.store.missingBlobs.Store(1) // until the missing blobs have been counted
	if before := f.store.cfg.OnRestore; before != nil {
		defer before()()
	}
	if err := f.machine.RestoreParallel(r, runParallel); err != nil {
		err = fmt.Errorf("restore Raft snapshot: %w", err)
		if IsFromNewerRelease(err) { // Raft would try an older snapshot, and then report damage
			f.store.fail(err)
		}
		return err
	}
	if err := f.recordVersion(); err != nil {
		return err
	}
	f.growth.reset()
	f.recordHash(f.hashes.reset)
	f.publish()
	f.growth.signalRestored()
	return nil
}

// fsmSnapshot is a state snapshot waiting to be persisted.
type fsmSnapshot struct {
	fsm     *fsm
	snap    *state.Snapshot
	covered logStats
}

// snapshotBuffer is the write buffer size. Raft's file sink writes through, and large writes are
// cheaper.
const snapshotBuffer = 1 << 20

// Persist implements raft.FSMSnapshot. It syncs the blobs first, because Raft afterwards drops the
// entries that contained them.
func (s *fsmSnapshot) Persist(sink raft.SnapshotSink) error {
	err := s.persist(sink)
	if err != nil {
		s.fsm.store.snapshotFailures.Add(1)
	}
	return err
}

func (s *fsmSnapshot) persist(sink raft.SnapshotSink) error {
	if err := s.fsm.store.blobs.flush(); err != nil {
		return err
	}
	w := bufio.NewWriterSize(sink, snapshotBuffer)
	if err := s.snap.WriteSnapshot(w); err != nil {
		return err
	}
	if err := w.Flush(); err != nil {
		return err
	}
	if err := sink.Close(); err != nil {
		return err
	}
	s.fsm.growth.subtract(s.covered)
	return nil
}

// Release implements raft.FSMSnapshot.
func (s *fsmSnapshot) Release() {}

// runParallel implements state.ParallelFunc with one goroutine per task.
func runParallel(tasks ...func()) {
	var wg sync.WaitGroup
	for _, task := range tasks {
		wg.Go(task)
	}
	wg.Wait()
}
