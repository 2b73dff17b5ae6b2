// Package wal is a write-ahead log in front of a slower Raft log store. It appends the entries of
// each call to a file with a single sync, and flushes them to the backing store in large batches.
//
// It exists because every commit waits for a log append, which was measured at 0.89 ms against
// 2.29 ms for raft-boltdb alone. The figures depend on the disk; BenchmarkStoreLogs compares the
// two.
//
// The log has two fixed-size files, the segments. When the active one is full, appends switch to
// the other while the full one is flushed in the background. At any time the log's contents are
// those of the backing store, overlaid with the segments' entries in the order they were stored.
// Only appends are deferred: a delete that touches a segment flushes it first, so deleted entries
// cannot reappear after a crash.
package wal

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Store is the backing store. Its writes must be durable and atomic.
type Store interface {
	raft.LogStore
	raft.StableStore
}

// Log is a raft.LogStore. It is safe for concurrent use.
type Log struct {
	backing Store
	spawn   func(func()) // starts a goroutine; replaced in tests

	writeMu     sync.Mutex // serializes writers
	segments    [2]*segment
	active      int        // index of the segment being appended to
	writeFailed bool       // a failed write may have reached the disk anyway
	flushDone   chan error // result of the background flush; nil if none is running
	buf         []byte     // reusable record buffer

	readMu   sync.RWMutex    // guards the fields below; changing them needs both locks
	flushing *segmentEntries // entries of the other segment, possibly not flushed yet
	current  *segmentEntries // entries of the active segment
	minIndex [2]uint64       // lowest index each segment would replay after a crash; 0 if none
}

var _ raft.LogStore = (*Log)(nil)

// segmentEntries is the in-memory copy of one segment's entries.
type segmentEntries struct {
	logs        []*raft.Log // in append order
	byIndex     map[uint64]*raft.Log
	first, last uint64 // lowest and highest index; 0 if empty
}

func newSegmentEntries() *segmentEntries { return &segmentEntries{byIndex: map[uint64]*raft.Log{}} }

func (s *segmentEntries) add(logs []*raft.Log) {
	for _, l := range logs {
		if s.first == 0 || l.Index < s.first {
			s.first = l.Index
		}
		s.last = max(s.last, l.Index)
		entry := *l // on the leader, l points into Raft's future, which also holds the results
		s.byIndex[l.Index] = &entry
		s.logs = append(s.logs, &entry)
	}
}

// maxRetainedBuffer is the largest record buffer that is kept for reuse.
const maxRetainedBuffer = 1 << 20

// StoreLog implements raft.LogStore.
func (l *Log) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore. The entries are durable when it returns, and a crash during
// the call keeps all or none of them. The caller must not modify them afterwards.
func (l *Log) StoreLogs(logs []*raft.Log) error {
	if len(logs) == 0 {
		return nil
	}
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	if len(l.flushDone) > 0 { // free a flushed segment's memory now rather than at the next rotation
		l.awaitFlush()
	}
	size := recordSize(logs)
	large := !l.segments[l.active].fitsEmpty(size)
	if large || l.writeFailed {
		if err := l.flushAll(); err != nil {
			return err
		}
	}
	if large {
		return l.backing.StoreLogs(logs)
	}
	if !l.segments[l.active].fits(size) {
		if err := l.rotate(); err != nil {
			return err
		}
	}
	l.trackMinIndex(logs)
	s := l.segments[l.active]
	l.buf = appendRecord(l.buf[:0], s.header.id, s.header.generation, s.next, logs)
	err := s.append(l.buf)
	if cap(l.buf) > maxRetainedBuffer {
		l.buf = nil
	}
	if err != nil {
		l.writeFailed = true
		return fmt.Errorf("append to Raft log: %w", err)
	}
	l.readMu.Lock()
	l.current.add(logs)
	l.readMu.Unlock()
	return nil
}

// trackMinIndex records that the active segment contains logs. It runs before the write, because
// even a failed write may reach the disk.
func (l *Log) trackMinIndex(logs []*raft.Log) {
	l.readMu.Lock()
	defer l.readMu.Unlock()
	for _, e := range logs {
		if lowest := &l.minIndex[l.active]; *lowest == 0 || e.Index < *lowest {
			*lowest = e.Index
		}
	}
}

// rotate switches to the other segment and flushes the full one in the background.
func (l *Log) rotate() error {
	if err := l.finishFlush(); err != nil {
		return err
	}
	if err := l.switchSegment(false); err != nil {
		return err
	}
	l.readMu.Lock()
	l.flushing = l.current
	l.current = newSegmentEntries()
	l.readMu.Unlock()
	done := make(chan error, 1)
	logs := l.flushing.logs
	l.spawn(func() { done <- l.flushInBatches(logs) }) // finishFlush waits for it
	l.flushDone = done
	return nil
}

const (
	flushBatchBytes = 1 << 20              // entry bytes per write to the backing store
	flushPause      = 5 * time.Millisecond // between those writes
)

// flushInBatches writes entries to the backing store a few at a time. Syncing them all at once
// would keep the disk busy for longer than concurrent appends can wait.
func (l *Log) flushInBatches(logs []*raft.Log) error {
	for len(logs) > 0 {
		var n, size int
		for n < len(logs) && size < flushBatchBytes {
			size += len(logs[n].Data)
			n++
		}
		if err := l.backing.StoreLogs(logs[:n]); err != nil {
			return err
		}
		logs = logs[n:]
		if len(logs) > 0 {
			time.Sleep(flushPause)
		}
	}
	return nil
}

// switchSegment resets the other segment and makes it the active one.
func (l *Log) switchSegment(flushed bool) error {
	s := l.segments[l.active]
	other := l.segments[1-l.active]
	h := header{id: s.header.id, generation: s.header.generation + 1, first: s.next, flushed: flushed}
	if err := other.reset(h); err != nil {
		s.seal() // the new header may have reached the disk anyway
		return fmt.Errorf("reset Raft log segment: %w", err)
	}
	l.active = 1 - l.active
	l.writeFailed = false
	l.readMu.Lock()
	defer l.readMu.Unlock()
	l.minIndex[l.active] = 0
	if flushed {
		l.minIndex[1-l.active] = 0
	}
	return nil
}

// awaitFlush waits for the background flush and, if it succeeded, drops its entries from memory.
func (l *Log) awaitFlush() {
	err := <-l.flushDone
	l.flushDone = nil
	if err == nil {
		l.dropFlushed()
	}
}

// finishFlush returns once the inactive segment's entries are in the backing store.
func (l *Log) finishFlush() error {
	if l.flushDone != nil {
		l.awaitFlush()
	}
	if l.flushing == nil {
		return nil
	}
	// The background flush failed. Retry, since disk space may have been freed.
	if err := l.backing.StoreLogs(l.flushing.logs); err != nil {
		return err
	}
	l.dropFlushed()
	return nil
}

func (l *Log) dropFlushed() {
	l.readMu.Lock()
	l.flushing = nil
	l.readMu.Unlock()
}

// flushAll writes all entries to the backing store and ensures that none of them is replayed after
// a crash.
func (l *Log) flushAll() error {
	if err := l.finishFlush(); err != nil {
		return err
	}
	if len(l.current.logs) == 0 && l.segments[l.active].header.flushed && !l.writeFailed {
		return nil
	}
	if len(l.current.logs) > 0 {
		if err := l.backing.StoreLogs(l.current.logs); err != nil {
			return err
		}
	}
	if err := l.switchSegment(true); err != nil {
		return err
	}
	l.readMu.Lock()
	l.current = newSegmentEntries()
	l.readMu.Unlock()
	return nil
}

// DeleteRange implements raft.LogStore; both bounds are inclusive. Compaction after a snapshot
// normally deletes only flushed entries, and then does not block appends.
func (l *Log) DeleteRange(from, to uint64) error {
	if !l.hasFailedWrite() && l.isFlushedThrough(to) {
		return l.backing.DeleteRange(from, to)
	}
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	if err := l.flushAll(); err != nil {
		return err
	}
	return l.backing.DeleteRange(from, to)
}

// hasFailedWrite reports whether a segment may hold entries that are not in the log. A crash would
// bring them back, even after they were deleted.
func (l *Log) hasFailedWrite() bool {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	return l.writeFailed
}

// isFlushedThrough reports whether all entries up to and including index to have been flushed to
// the backing store and no longer appear in a segment.
func (l *Log) isFlushedThrough(to uint64) bool {
	l.readMu.RLock()
	defer l.readMu.RUnlock()
	return !slices.ContainsFunc(l.minIndex[:], func(first uint64) bool { return first != 0 && first <= to })
}

// GetLog implements raft.LogStore.
func (l *Log) GetLog(index uint64, out *raft.Log) error {
	if found := l.lookupCached(index); found != nil {
		*out = *found
		return nil
	}
	return l.backing.GetLog(index, out)
}

// lookupCached returns an entry that is in a segment, or nil. Callers must check it before the
// backing store, because an entry is stored there before it is dropped here.
func (l *Log) lookupCached(index uint64) *raft.Log {
	l.readMu.RLock()
	defer l.readMu.RUnlock()
	if e := l.current.byIndex[index]; e != nil {
		return e
	}
	if l.flushing != nil {
		return l.flushing.byIndex[index]
	}
	return nil
}

// FirstIndex implements raft.LogStore. It returns 0 if the log is empty.
func (l *Log) FirstIndex() (uint64, error) {
	first := uint64(0)
	for _, s := range l.cachedRanges() {
		if first == 0 || s.first != 0 && s.first < first {
			first = s.first
		}
	}
	backing, err := l.backing.FirstIndex()
	if first == 0 || backing != 0 && backing < first {
		first = backing
	}
	return first, err
}

// LastIndex implements raft.LogStore. It returns 0 if the log is empty.
func (l *Log) LastIndex() (uint64, error) {
	spans := l.cachedRanges() // before the backing store; see lookupCached
	last, err := l.backing.LastIndex()
	for _, s := range spans {
		last = max(last, s.last)
	}
	return last, err
}

// indexRange is the first and last index of a segment's entries.
type indexRange struct{ first, last uint64 }

func (l *Log) cachedRanges() []indexRange {
	l.readMu.RLock()
	defer l.readMu.RUnlock()
	list := []indexRange{{l.current.first, l.current.last}}
	if l.flushing != nil {
		list = append(list, indexRange{l.flushing.first, l.flushing.last})
	}
	return list
}

// Close flushes all entries and closes the segment files. It does not close the backing store.
func (l *Log) Close() error {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	err := l.flushAll()
	for _, s := range l.segments {
		err = errors.Join(err, s.disk.Close())
	}
	return err
}
