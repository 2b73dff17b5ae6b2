package ledger

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"muster/internal/atomicfile"
)

// stagingDir holds the segments of a gap until all its records have arrived.
const stagingDir = "repair"

// staging is a temporary ledger that collects the records of one gap.
type staging struct {
	gap    gap
	ledger *Ledger
}

// Repair sets damaged segments aside, restores the records that are missing below Last, and
// replaces a damaged rollup file. If the newest segment is damaged, Last decreases, and the caller
// must Append those records again.
//
// For each range of missing records, Repair calls fill, which appends as many of the records from
// dst.Last()+1 to through as it can get. Repair returns an error that wraps ErrIncomplete while
// any is still missing; the next call continues where this one stopped. Other errors are disk
// errors. Repair must not be called concurrently with itself.
func (l *Ledger) Repair(fill func(dst *Ledger, through uint64) error) error {
	if l.Err() == nil {
		return nil
	}
	if err := l.setAsideDamaged(); err != nil {
		return err
	}
	for _, g := range findGaps(l.currentSegments()) {
		if err := l.fillGap(g, fill); err != nil {
			return err
		}
	}
	return l.finishRepair()
}

// setAsideDamaged removes the damaged segments from the ledger.
func (l *Ledger) setAsideDamaged() error {
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	var intact []*segment
	var last uint64
	for _, s := range l.currentSegments() {
		if s.health.err() == nil {
			intact = append(intact, s)
			last = s.currentMeta().Last
		} else if err := s.setAside(); err != nil {
			return err
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.segments = intact
	l.highWater = max(l.highWater, l.last)
	l.last = last
	return nil
}

// fillGap collects the records of a gap and, once it has them all, adds their segments.
func (l *Ledger) fillGap(g gap, fill func(dst *Ledger, through uint64) error) error {
	dir := filepath.Join(l.dir, stagingDir)
	if l.staging == nil || l.staging.gap != g || l.staging.ledger.Err() != nil {
		if err := l.discardStaging(); err != nil {
			return err
		}
		staged, err := Open(dir)
		if err != nil {
			return err
		}
		staged.last = g.before
		staged.minMonth = g.minMonth
		staged.maxMonth = addMonths(g.nextMonth, -1)
		l.staging = &staging{gap: g, ledger: staged}
	}
	staged := l.staging.ledger
	if err := fill(staged, g.last); err != nil {
		return err
	}
	if staged.Last() != g.last {
		return fmt.Errorf("%w: records %d to %d are missing", ErrIncomplete, staged.Last()+1, g.last)
	}
	l.staging = nil
	if err := staged.Close(); err != nil {
		return err
	}
	for _, s := range staged.segments {
		if err := l.install(s); err != nil {
			return err
		}
	}
	return l.discardStaging()
}

// install moves a closed segment from the staging directory into the ledger.
func (l *Ledger) install(staged *segment) error {
	s := l.newSegment(staged.month)
	if err := errors.Join(os.Rename(staged.path(), s.path()), atomicfile.SyncDir(l.dir)); err != nil {
		return fmt.Errorf("ledger: install %s: %w", s.path(), err)
	}
	if err := s.open(false); err != nil {
		return errors.Join(err, s.setAside())
	}
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.segments = append(slices.Clone(l.segments), s)
	slices.SortFunc(l.segments, func(a, b *segment) int { return strings.Compare(a.month, b.month) })
	return nil
}

func (l *Ledger) discardStaging() error {
	var err error
	if l.staging != nil {
		err = l.staging.ledger.Close()
		l.staging = nil
	}
	return errors.Join(err, os.RemoveAll(filepath.Join(l.dir, stagingDir)))
}

// finishRepair reloads the data that is derived from the records and admits queries again.
func (l *Ledger) finishRepair() error {
	l.rollupMu.Lock()
	defer l.rollupMu.Unlock()
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	if l.last < l.highWater {
		return fmt.Errorf("%w: records %d to %d are missing", ErrIncomplete, l.last+1, l.highWater)
	}
	if l.rollups.Load().health.err() != nil {
		if err := l.replaceRollups(); err != nil {
			return err
		}
	}
	if err := errors.Join(l.loadCorrections(), l.saveMonths()); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	// Damage is marked before it is reported, so none can be forgotten here.
	for _, s := range l.segments {
		if err := s.health.err(); err != nil {
			return err
		}
	}
	if err := l.rollups.Load().health.err(); err != nil {
		return err
	}
	l.damage = nil
	l.needsRepair = false
	return nil
}
