package ledger

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"muster/internal/atomicfile"
	"muster/internal/boltfile"
	"muster/internal/diskspace"
)

// ErrIncomplete is wrapped by the error from an operation that needs a damaged file, or records
// that have not been restored yet. The operation can be retried after Repair.
var ErrIncomplete = errors.New("the ledger is incomplete")

// DamageError describes a damaged or missing file. It matches ErrIncomplete.
type DamageError struct {
	Path string
	Err  error // how the damage showed
}

// Error implements the error interface.
func (e *DamageError) Error() string { return fmt.Sprintf("ledger file %s is %v", e.Path, e.Err) }

// Is reports whether target is ErrIncomplete.
func (e *DamageError) Is(target error) bool { return target == ErrIncomplete }

// health remembers the first damage found in a file. A damaged file is never read again.
type health struct {
	damage   atomic.Pointer[DamageError]
	onDamage func(*DamageError)
}

// err returns the damage, or nil if none was found.
func (h *health) err() error {
	if e := h.damage.Load(); e != nil {
		return e
	}
	return nil
}

// observe returns the result of an operation on the file at path. If err shows damage, it marks
// the file as damaged and returns a *DamageError.
func (h *health) observe(path string, err error) error {
	if !errors.Is(err, boltfile.ErrDamaged) {
		return err
	}
	if e := (&DamageError{Path: path, Err: err}); h.damage.CompareAndSwap(nil, e) {
		h.onDamage(e)
	}
	return h.err()
}

// reportDamage records a damaged file for Err and passes it to the callback.
func (l *Ledger) reportDamage(e *DamageError) {
	l.mu.Lock()
	l.damage = append(l.damage, e)
	l.mu.Unlock()
	if l.onDamage != nil {
		l.onDamage(e)
	}
}

// gap is a range of record numbers that is missing before a segment.
type gap struct {
	before, last uint64 // the records after before, up to and including last
	minMonth     string // lowest month that a segment in the gap may have
	nextMonth    string // month of the segment that follows
}

// findGaps returns the gaps of a segment list in ascending order.
func findGaps(list []*segment) []gap {
	var gaps []gap
	var g gap
	for _, s := range list {
		meta := s.currentMeta()
		if meta.Before > g.before {
			g.last = meta.Before
			g.nextMonth = s.month
			gaps = append(gaps, g)
		}
		g = gap{before: meta.Last, minMonth: addMonths(s.month, 1)}
	}
	return gaps
}

// addMonths returns the month that lies n months after the given one.
func addMonths(month string, n int) string {
	t, _ := time.Parse(monthFormat, month) // scanDir and recordMonth yield valid months only
	return t.AddDate(0, n, 0).Format(monthFormat)
}

// Missing returns the number of records below Last that are in no segment.
func (l *Ledger) Missing() uint64 {
	var n uint64
	for _, g := range findGaps(l.currentSegments()) {
		n += g.last - g.before
	}
	return n
}

// Err returns an error that wraps ErrIncomplete if the ledger cannot answer queries.
func (l *Ledger) Err() error {
	_, err := l.completeSegments()
	return err
}

// completeSegments returns the segment list for a query. It fails unless the list holds every
// record that the ledger has ever had.
func (l *Ledger) completeSegments() ([]*segment, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return slices.Clip(l.segments), l.errLocked()
}

// completeLast returns Last for a query, and fails like completeSegments.
func (l *Ledger) completeLast() (uint64, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.last, l.errLocked()
}

func (l *Ledger) errLocked() error {
	switch {
	case len(l.damage) > 0:
		return l.damage[0]
	case l.needsRepair || l.last < l.highWater:
		return fmt.Errorf("%w: a segment is missing from %s", ErrIncomplete, l.dir)
	}
	return nil
}

// damagedDir holds the segments that were set aside.
const damagedDir = "damaged"

// DamagedDir returns the directory that holds the segments that were set aside.
func (l *Ledger) DamagedDir() string { return filepath.Join(l.dir, damagedDir) }

// setAside closes a damaged segment and moves its file to damagedDir.
func (s *segment) setAside() error {
	s.dbMu.Lock()
	defer s.dbMu.Unlock()
	path := s.path()
	dir := filepath.Join(s.dir, damagedDir)
	target := filepath.Join(dir, time.Now().UTC().Format("20060102T150405.000000-")+filepath.Base(path))
	err := os.MkdirAll(dir, 0o700)
	if err == nil && s.db != nil && s.db.isUnlinked() {
		err = copyFile(target, s.db.file) // the open file may be the only copy of its records
		target += ".replacement"
	}
	if err == nil {
		err = os.Rename(path, target)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("ledger: set aside %s: %w", path, err)
	}
	if s.db != nil {
		s.db.close() // an error about a damaged file changes nothing
		s.db = nil
	}
	return errors.Join(atomicfile.SyncDir(dir), atomicfile.SyncDir(s.dir))
}

func copyFile(path string, from io.Reader) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, from)
	return errors.Join(err, f.Sync(), f.Close())
}

// monthsFile lists the months that have a segment. Its only use is to name a deleted file; missing
// records are detected by their numbers.
const monthsFile = "months"

// saveMonths rewrites monthsFile. On a full disk it keeps the old list, so that the ledger still opens.
func (l *Ledger) saveMonths() error {
	var text []byte
	for _, s := range l.currentSegments() {
		text = append(text, s.month+"\n"...)
	}
	err := atomicfile.Write(filepath.Join(l.dir, monthsFile), text, 0o600)
	if diskspace.IsExhausted(err) {
		return nil
	}
	return err
}

// reportDeleted reports the months in monthsFile that are not among those found.
func (l *Ledger) reportDeleted(found []string) {
	text, _ := os.ReadFile(filepath.Join(l.dir, monthsFile))
	for _, month := range strings.Fields(string(text)) {
		if isMonth(month) && !slices.Contains(found, month) {
			l.reportDamage(&DamageError{Path: filepath.Join(l.dir, month+segmentSuffix), Err: errors.New("missing")})
		}
	}
}

func isMonth(s string) bool {
	_, err := time.Parse(monthFormat, s)
	return err == nil
}
