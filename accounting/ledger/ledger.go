// Package ledger stores the job history on disk: finished jobs, node and reservation events, audit
// records and corrections, plus usage rollups over them.
//
// Records come from the outbox of the replicated state, numbered without gaps, and go into one
// bbolt file (a segment) per month. A record and its number are written in one synced transaction,
// so after a crash the ledger holds every record up to some number exactly once. The segment that
// a record goes into depends only on the records, so all replicas have identical segments.
//
// Purge reduces records that are past retention (accounting.Retention) to their number and end time. Rollups are
// kept in a separate file that can be rebuilt from the records (RollUp).
//
// Every read verifies checksums. Once a file is found damaged, queries fail with ErrIncomplete
// until Repair has replaced it.
package ledger

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"muster/accounting"
	"muster/internal/boltfile"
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
	// OnPause, unless it is nil, is called with the context of a search between its transactions, and may block. It must
	// be set before the first search.
	OnPause func(context.Context)

	dir       string
	onDamage  func(*DamageError)
	retention atomic.Pointer[accounting.Retention]
	appendMu  sync.Mutex // serializes changes to segments and last

	rollupMu    sync.Mutex // serializes writes to the rollup file; taken before appendMu
	rollups     atomic.Pointer[rollupDB]
	corrections atomic.Pointer[correctionCache]

	staging *staging // used only by Repair
	// minMonth and maxMonth, if set, bound the months of new segments in a staging ledger.
	minMonth, maxMonth string

	mu          sync.RWMutex // guards the fields below
	segments    []*segment   // sorted by month; only the last is appended to
	last        uint64
	highWater   uint64         // value of last before the newest segment was set aside
	damage      []*DamageError // found since the ledger was last complete
	needsRepair bool           // the ledger was opened with a gap
}

// Open opens the ledger in dir, creating it if necessary. It fails if another process has it open,
// or if a file has an unsupported version. Damaged files do not make it fail; see Err.
func Open(dir string) (*Ledger, error) { return OpenWithCallback(dir, nil) }

// OpenWithCallback is like Open, and calls onDamage once for each file that is found damaged, now
// or later. onDamage must not block or use the ledger.
func OpenWithCallback(dir string, onDamage func(*DamageError)) (*Ledger, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("ledger: %w", err)
	}
	l := &Ledger{dir: dir, onDamage: onDamage}
	l.retention.Store(&accounting.Retention{})
	if err := l.openRollups(); err != nil { // first, because its lock detects another process
		return nil, err
	}
	if err := l.openSegments(); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	l.corrections.Store(&correctionCache{})
	if l.Err() != nil {
		return l, nil // Repair loads the corrections
	}
	if err := l.loadCorrections(); err != nil && !errors.Is(err, ErrIncomplete) {
		return nil, errors.Join(fmt.Errorf("ledger: load corrections: %w", err), l.Close())
	}
	return l, nil
}

// openSegments opens the intact segments and sets the others aside.
func (l *Ledger) openSegments() error {
	months, err := scanDir(l.dir)
	if err != nil {
		return fmt.Errorf("ledger: %w", err)
	}
	l.reportDeleted(months)
	for i, month := range months {
		s := l.newSegment(month)
		err := s.open(i == len(months)-1)
		l.segments = append(l.segments, s)
		if err != nil && !errors.Is(err, ErrIncomplete) {
			return err
		}
		if err == nil && i > 0 {
			l.segments[i-1].checkPrecedes(s)
		}
	}
	if err := l.setAsideDamaged(); err != nil {
		return err
	}
	l.needsRepair = len(findGaps(l.segments)) > 0
	return nil
}

// removeIfExists removes a file and ignores a missing one.
func removeIfExists(path string) error {
	if err := os.Remove(path); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// scanDir removes files left over from a crash, and returns the months that have a segment, in order.
func scanDir(dir string) (months []string, err error) {
	for _, name := range []string{tmpSegmentFile, tmpPurgeFile, stagingDir} {
		if err := os.RemoveAll(filepath.Join(dir, name)); err != nil {
			return nil, err
		}
	}
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if month, ok := strings.CutSuffix(e.Name(), segmentSuffix); ok && isMonth(month) {
			months = append(months, month)
		}
	}
	return months, err
}

// checkPrecedes marks s as damaged unless its records can precede those of next. A segment loses
// its last transaction if the newer of bbolt's two meta pages is damaged.
func (s *segment) checkPrecedes(next *segment) {
	last := s.currentMeta().Last
	want := next.currentMeta().Before
	isAdjacent := addMonths(s.month, 1) == next.month
	if last > want || last < want && isAdjacent {
		s.health.observe(s.path(), boltfile.Damagef("it ends at record %d instead of %d", last, want))
	}
}

// Close closes all files. The ledger must not be used afterwards.
func (l *Ledger) Close() error {
	var errs []error
	for _, s := range l.segments {
		errs = append(errs, s.close())
	}
	if l.staging != nil {
		errs = append(errs, l.discardStaging())
	}
	return errors.Join(append(errs, l.rollups.Load().close())...)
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
		for n < len(records) && l.monthFor(&records[n].Record) <= s.month {
			n++
		}
		if err := s.append(records[:n]); err != nil {
			return err
		}
		l.corrections.Load().add(records[:n])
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
	month := l.monthFor(&r.Record)
	var previous *segment
	if n := len(l.segments); n > 0 {
		previous = l.segments[n-1]
		if err := previous.health.err(); err != nil {
			return nil, err
		}
		if month <= previous.month && !previous.sealed.Load() {
			return previous, nil
		}
		month = max(month, addMonths(previous.month, 1))
	}
	s := l.newSegment(month)
	if err := s.create(l.last); err != nil {
		return nil, err
	}
	if previous != nil {
		previous.sealed.Store(true)
	}
	l.mu.Lock()
	l.segments = append(l.segments, s)
	l.mu.Unlock()
	return s, l.saveMonths()
}

// monthFor returns the month of a record, within the bounds of a staging ledger.
func (l *Ledger) monthFor(r *accounting.Record) string {
	month := max(recordMonth(r), l.minMonth)
	if l.maxMonth != "" {
		return min(month, l.maxMonth)
	}
	return month
}

// recordMonth returns the UTC month in which a record ended, such as "2026-07".
func recordMonth(r *accounting.Record) string { return r.End().Std().UTC().Format(monthFormat) }

const monthFormat = "2006-01"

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
	return slices.Clip(l.segments)
}

// Decode decodes a record from ReadEncoded.
func Decode(b []byte) (accounting.Record, error) {
	var r accounting.Record
	err := wire.DecodeStrict(b, &r)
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
