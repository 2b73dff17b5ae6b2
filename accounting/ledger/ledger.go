// Package ledger stores the job history on disk: finished jobs, node and reservation events, audit
// records and corrections, plus usage rollups over them.
//
// Records come from the outbox of the replicated state, numbered without gaps, and go into one
// bbolt file (a segment) per month. A record and its number are written in one synced transaction,
// so after a crash the ledger holds every record up to some number exactly once. The segment that
// a record goes into depends only on the records, so all replicas have identical segments.
//
// Old segments can be compressed (Pack) and remain readable, only more slowly. Purge reduces
// records that are past retention (accounting.Retention) to their number and end time. Rollups are
// kept in a separate file that can be rebuilt from the records (RollUp).
package ledger

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	bolt "go.etcd.io/bbolt"

	"muster/accounting"
	"muster/internal/wire"
)

// ErrGap is wrapped by the error from an Append that would skip record numbers. The missing
// records can only come from another replica.
var ErrGap = errors.New("records are missing")

// NumberedRecord is a history record with its outbox number.
type NumberedRecord struct {
	Number uint64 // starts at 1
	accounting.Record
}

// Ledger is the job history of one replica. It is safe for concurrent use.
type Ledger struct {
	dir       string
	retention atomic.Pointer[accounting.Retention]
	appendMu  sync.Mutex // serializes Append

	rollupMu sync.Mutex // serializes writes to the rollup file
	rollups  *bolt.DB

	corrections correctionCache

	mu       sync.RWMutex // guards the fields below
	segments []*segment   // sorted by month; only the last is appended to
	last     uint64
}

// Open opens the ledger in dir, creating it if necessary. It fails if another process has it open,
// or if a file is damaged or has an unsupported version.
func Open(dir string) (*Ledger, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("ledger: %w", err)
	}
	l := &Ledger{dir: dir}
	l.retention.Store(&accounting.Retention{})
	months, packed, err := scanDir(dir)
	if err != nil {
		return nil, fmt.Errorf("ledger: %w", err)
	}
	for _, month := range months {
		open := openSegment
		if packed[month] {
			open = openPacked
		}
		s, err := open(dir, month)
		if err != nil {
			return nil, errors.Join(err, l.Close())
		}
		l.segments = append(l.segments, s)
		l.last = s.meta.Last
	}
	if l.rollups, err = openRollups(dir); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	if err := l.loadCorrections(); err != nil {
		return nil, errors.Join(fmt.Errorf("ledger: load corrections: %w", err), l.Close())
	}
	return l, nil
}

// Close closes all files. The ledger must not be used afterwards.
func (l *Ledger) Close() error {
	var errs []error
	for _, s := range l.segments {
		errs = append(errs, s.close())
	}
	if l.rollups != nil {
		errs = append(errs, l.rollups.Close())
	}
	return errors.Join(errs...)
}

// Last returns the number of the last durable record, or 0 if there is none.
func (l *Ledger) Last() uint64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.last
}

// Append writes the records up to number through and returns once they are durable. It skips
// records that the ledger already has, so a batch may be repeated after a crash or an error. The
// rest must be consecutive from Last+1 to through, or Append returns ErrGap. After an error a
// prefix of the batch may have been written; Last shows how much.
func (l *Ledger) Append(through uint64, records []NumberedRecord) error {
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	last := l.Last()
	for len(records) > 0 && records[0].Number <= last {
		records = records[1:]
	}
	if err := checkContiguous(last, through, records); err != nil {
		return err
	}
	for len(records) > 0 {
		s, err := l.segmentFor(records[0])
		if err != nil {
			return err
		}
		n := 1
		for n < len(records) && recordMonth(&records[n].Record) <= s.month {
			n++
		}
		if err := s.append(records[:n]); err != nil {
			return err
		}
		l.corrections.add(records[:n])
		l.mu.Lock()
		l.last = records[n-1].Number
		l.mu.Unlock()
		records = records[n:]
	}
	return nil
}

func checkContiguous(last, through uint64, records []NumberedRecord) error {
	next := last + 1
	for _, r := range records {
		if r.Number != next {
			return fmt.Errorf("ledger: got record %d, expected %d: %w", r.Number, next, ErrGap)
		}
		next++
	}
	if through >= next {
		return fmt.Errorf("ledger: batch lacks records %d to %d: %w", next, through, ErrGap)
	}
	if len(records) > 0 && through < next-1 {
		return fmt.Errorf("ledger: batch ends at record %d, beyond its declared last record %d", next-1, through)
	}
	return nil
}

// segmentFor returns the last segment, or creates a new one if the record ended in a later month.
// A late record from an earlier month goes into the last segment, so that each segment holds
// consecutive numbers.
func (l *Ledger) segmentFor(r NumberedRecord) (*segment, error) {
	month := recordMonth(&r.Record)
	if n := len(l.segments); n > 0 && month <= l.segments[n-1].month {
		return l.segments[n-1], nil
	}
	s, err := createSegment(l.dir, month, l.last)
	if err != nil {
		return nil, err
	}
	l.mu.Lock()
	l.segments = append(l.segments, s)
	l.mu.Unlock()
	return s, nil
}

// recordMonth returns the UTC month in which a record ended, such as "2026-07".
func recordMonth(r *accounting.Record) string { return r.End().Std().UTC().Format(monthFormat) }

const monthFormat = "2006-01"

// Verify rereads every record and compares it with the segment checksums. The error names the
// damaged segment.
func (l *Ledger) Verify() error {
	for _, s := range l.currentSegments() {
		if err := s.verify(); err != nil {
			return err
		}
	}
	return nil
}

// Checksum identifies the contents of one segment. Replicas with the same records have the same
// checksums.
type Checksum struct {
	Month       string // such as "2026-07"
	First, Last uint64 // record numbers; Last < First if the segment is empty
	Hash        [32]byte
}

// Checksums returns the checksum of each segment, oldest month first.
func (l *Ledger) Checksums() []Checksum {
	var sums []Checksum
	for _, s := range l.currentSegments() {
		m := s.currentMeta()
		sums = append(sums, Checksum{s.month, m.Before + 1, m.Last, m.Hash})
	}
	return sums
}

// currentSegments returns the segment list, safe to use without the lock.
func (l *Ledger) currentSegments() []*segment {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.segments[:len(l.segments):len(l.segments)]
}

// Decode decodes a record from ReadEncoded.
func Decode(b []byte) (accounting.Record, error) {
	var r accounting.Record
	err := wire.Decode(b, &r)
	if err == nil && !r.IsValid() {
		err = errors.New("the record holds no entry, or more than one")
	}
	if err != nil {
		return r, fmt.Errorf("ledger: decode record: %w", err)
	}
	return r, nil
}

// lockTimeout is how long Open waits for another process to release a file.
const lockTimeout = 2 * time.Second
