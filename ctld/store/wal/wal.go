// Package wal is a raft log that appends to a file, with one sync for each call,
// and hands what it has gathered on to a slower store in large stretches.
//
// There are two files, segments, of a fixed size. When the one that is written is
// full, its entries go to the store behind while the other one is filled. At any
// time the log is what the store behind has, with the entries of the segments put
// over it in the order in which they were stored. Only stores are put off like
// that: what is to be deleted and is in a segment is handed on first, so nothing that was
// deleted can come back.
package wal

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Store is the store behind. Its changes must be durable and atomic.
type Store interface {
	raft.LogStore
	raft.StableStore
}

// Log is a raft.LogStore. Its methods may be called from any goroutine.
type Log struct {
	behind Store
	spawn  func(func()) // runs a function at the same time

	writing  sync.Mutex // of those who change something
	segments [2]*segment
	now      int        // which of them is written
	doubt    bool       // a record whose write failed may be in it all the same
	handing  chan error // has the outcome of the handing on of old; nil: none runs
	buf      []byte     // of one record; kept

	reading sync.RWMutex // of what follows, which is set with both locks held
	old     *stretch     // in the other segment and not known to be in the store behind
	fresh   *stretch     // in the segment that is written
	least   [2]uint64    // lowest index that each segment would bring back after a crash; 0: none
}

var _ raft.LogStore = (*Log)(nil)

// stretch is the entries of one segment.
type stretch struct {
	logs        []*raft.Log // in the order in which they were stored
	byIndex     map[uint64]*raft.Log
	first, last uint64 // 0: there is none
}

func newStretch() *stretch { return &stretch{byIndex: map[uint64]*raft.Log{}} }

func (s *stretch) add(logs []*raft.Log) {
	for _, l := range logs {
		if s.first == 0 || l.Index < s.first {
			s.first = l.Index
		}
		s.last = max(s.last, l.Index)
		s.byIndex[l.Index] = l
	}
	s.logs = append(s.logs, logs...)
}

// keptBuffer bounds the buffer that is kept between records.
const keptBuffer = 1 << 20

// StoreLog implements raft.LogStore.
func (l *Log) StoreLog(one *raft.Log) error { return l.StoreLogs([]*raft.Log{one}) }

// StoreLogs implements raft.LogStore: all entries are durable when it returns, or
// none is after a crash. Entries must not be changed afterwards.
func (l *Log) StoreLogs(logs []*raft.Log) error {
	if len(logs) == 0 {
		return nil
	}
	l.writing.Lock()
	defer l.writing.Unlock()
	size := recordSize(logs)
	large := !l.segments[l.now].fitsEmpty(size)
	if large || l.doubt {
		if err := l.settle(); err != nil {
			return err
		}
	}
	if large {
		return l.behind.StoreLogs(logs)
	}
	if !l.segments[l.now].fits(size) {
		if err := l.turn(); err != nil {
			return err
		}
	}
	l.holds(logs)
	s := l.segments[l.now]
	l.buf = appendRecord(l.buf[:0], s.head.id, s.head.generation, s.next, logs)
	err := s.append(l.buf)
	if cap(l.buf) > keptBuffer {
		l.buf = nil
	}
	if err != nil {
		l.doubt = true
		return fmt.Errorf("append to the raft log: %w", err)
	}
	l.reading.Lock()
	l.fresh.add(logs)
	l.reading.Unlock()
	return nil
}

// holds notes that the segment which is written has entries, or may have if a write fails.
func (l *Log) holds(logs []*raft.Log) {
	l.reading.Lock()
	defer l.reading.Unlock()
	for _, e := range logs {
		if least := &l.least[l.now]; *least == 0 || e.Index < *least {
			*least = e.Index
		}
	}
}

// turn goes on in the other segment and hands the full one on.
func (l *Log) turn() error {
	if err := l.finish(); err != nil {
		return err
	}
	if err := l.begin(false); err != nil {
		return err
	}
	l.reading.Lock()
	l.old = l.fresh
	l.fresh = newStretch()
	l.reading.Unlock()
	done := make(chan error, 1)
	logs := l.old.logs
	l.spawn(func() { done <- l.handOn(logs) }) // finish waits for it
	l.handing = done
	return nil
}

const (
	handBytes = 1 << 20              // of entries that go to the store behind at a time
	handPause = 5 * time.Millisecond // between them
)

// handOn stores entries behind, a few at a time: the disk, which has to sync them, would be busy
// with all of them for longer than those may wait who append meanwhile.
func (l *Log) handOn(logs []*raft.Log) error {
	for len(logs) > 0 {
		n, size := 0, 0
		for n < len(logs) && size < handBytes {
			size += len(logs[n].Data)
			n++
		}
		if err := l.behind.StoreLogs(logs[:n]); err != nil {
			return err
		}
		logs = logs[n:]
		if len(logs) > 0 {
			time.Sleep(handPause)
		}
	}
	return nil
}

// begin empties the other segment and makes it the one that is written.
func (l *Log) begin(settled bool) error {
	s := l.segments[l.now]
	other := l.segments[1-l.now]
	h := header{id: s.head.id, generation: s.head.generation + 1, first: s.next, settled: settled}
	if err := other.begin(h); err != nil {
		s.shut() // the header may be on disk all the same
		return fmt.Errorf("begin a segment of the raft log: %w", err)
	}
	l.now = 1 - l.now
	l.doubt = false
	l.reading.Lock()
	defer l.reading.Unlock()
	l.least[l.now] = 0
	if settled {
		l.least[1-l.now] = 0
	}
	return nil
}

// finish returns once the other segment's entries are in the store behind.
func (l *Log) finish() error {
	if l.handing != nil {
		err := <-l.handing
		l.handing = nil
		if err == nil {
			l.forgetOld()
		}
	}
	if l.old == nil {
		return nil
	}
	// It failed before: perhaps there is room on the disk now.
	if err := l.behind.StoreLogs(l.old.logs); err != nil {
		return err
	}
	l.forgetOld()
	return nil
}

func (l *Log) forgetOld() {
	l.reading.Lock()
	l.old = nil
	l.reading.Unlock()
}

// settle hands all on, and makes sure that none of it is put over the store
// behind again after a crash.
func (l *Log) settle() error {
	if err := l.finish(); err != nil {
		return err
	}
	if len(l.fresh.logs) == 0 && l.segments[l.now].head.settled && !l.doubt {
		return nil
	}
	if len(l.fresh.logs) > 0 {
		if err := l.behind.StoreLogs(l.fresh.logs); err != nil {
			return err
		}
	}
	if err := l.begin(true); err != nil {
		return err
	}
	l.reading.Lock()
	l.fresh = newStretch()
	l.reading.Unlock()
	return nil
}

// DeleteRange implements raft.LogStore; both ends are deleted too. What a snapshot has made
// needless is old, so to delete it holds nobody up who stores something.
func (l *Log) DeleteRange(from, to uint64) error {
	if l.handedOn(to) {
		return l.behind.DeleteRange(from, to)
	}
	l.writing.Lock()
	defer l.writing.Unlock()
	if err := l.settle(); err != nil {
		return err
	}
	return l.behind.DeleteRange(from, to)
}

// handedOn tells whether no segment has an entry up to an index.
func (l *Log) handedOn(to uint64) bool {
	l.reading.RLock()
	defer l.reading.RUnlock()
	return !slices.ContainsFunc(l.least[:], func(first uint64) bool { return first != 0 && first <= to })
}

// GetLog implements raft.LogStore.
func (l *Log) GetLog(index uint64, out *raft.Log) error {
	if found := l.held(index); found != nil {
		*out = *found
		return nil
	}
	return l.behind.GetLog(index, out)
}

// held finds an entry that is in a segment. Who finds none there looks into the
// store behind afterwards: an entry is in there before it is forgotten here.
func (l *Log) held(index uint64) *raft.Log {
	l.reading.RLock()
	defer l.reading.RUnlock()
	if e := l.fresh.byIndex[index]; e != nil {
		return e
	}
	if l.old != nil {
		return l.old.byIndex[index]
	}
	return nil
}

// FirstIndex implements raft.LogStore; 0 if the log is empty.
func (l *Log) FirstIndex() (uint64, error) {
	first := uint64(0)
	for _, s := range l.stretches() {
		if first == 0 || s.first != 0 && s.first < first {
			first = s.first
		}
	}
	behind, err := l.behind.FirstIndex()
	if first == 0 || behind != 0 && behind < first {
		first = behind
	}
	return first, err
}

// LastIndex implements raft.LogStore; 0 if the log is empty.
func (l *Log) LastIndex() (uint64, error) {
	spans := l.stretches() // before the look behind, as in held
	last, err := l.behind.LastIndex()
	for _, s := range spans {
		last = max(last, s.last)
	}
	return last, err
}

// span is where a stretch begins and ends.
type span struct{ first, last uint64 }

func (l *Log) stretches() []span {
	l.reading.RLock()
	defer l.reading.RUnlock()
	list := []span{{l.fresh.first, l.fresh.last}}
	if l.old != nil {
		list = append(list, span{l.old.first, l.old.last})
	}
	return list
}

// Close hands all on and closes the files. The store behind stays open.
func (l *Log) Close() error {
	l.writing.Lock()
	defer l.writing.Unlock()
	err := l.settle()
	for _, s := range l.segments {
		err = errors.Join(err, s.disk.Close())
	}
	return err
}
