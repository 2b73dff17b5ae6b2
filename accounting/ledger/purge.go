package ledger

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	bolt "go.etcd.io/bbolt"

	"muster/accounting"
	"muster/accounting/rollup"
	"muster/internal/atomicfile"
	"muster/job"
)

const tmpPurgeFile = "purge.new"

// SetRetention sets the retention cutoffs. Queries hide older records immediately; Purge deletes
// them.
func (l *Ledger) SetRetention(k accounting.Retention) {
	if *l.retention.Load() != k {
		l.retention.Store(&k)
	}
}

// Purge deletes data that is past retention, one segment at a time. It
// never touches the last segment, which is still appended to. It uses at most a quarter of one CPU.
func (l *Ledger) Purge(ctx context.Context, zone *time.Location) error {
	retention := *l.retention.Load()
	if retention == (accounting.Retention{}) {
		return nil
	}
	if err := l.trimRollups(retention, zone); err != nil {
		return err
	}
	list, err := l.completeSegments() // purging needs all corrections
	if err != nil {
		return err
	}
	for _, s := range list[:max(0, len(list)-1)] {
		due, err := s.needsPurge(retention)
		if err == nil && due {
			err = l.purgeSegment(ctx, s, retention)
		}
		if err != nil {
			return fmt.Errorf("ledger: purge month %s: %w", s.month, err)
		}
	}
	return nil
}

// needsPurge reports whether the segment may hold data that is past retention.
func (s *segment) needsPurge(k accounting.Retention) (bool, error) {
	begin, err := time.Parse(monthFormat, s.month)
	if err != nil {
		return false, err
	}
	meta := s.currentMeta()
	first := job.Time(begin.UnixMilli())
	end := job.Time(begin.AddDate(0, 1, 0).UnixMilli())
	if !k.PurgesMore(meta.Retention, 0, end) {
		return false, nil // decided without opening the file
	}
	err = s.view(func(tx *transaction) error {
		if key := tx.table(bucketEnd).first(); key != nil {
			first = min(first, job.Time(binary.BigEndian.Uint64(key)))
		}
		return nil
	})
	return k.PurgesMore(meta.Retention, first, end), err
}

// purgeSegment rewrites a segment with only the retained part of each record.
func (l *Ledger) purgeSegment(ctx context.Context, s *segment, k accounting.Retention) error {
	path := filepath.Join(s.dir, tmpPurgeFile)
	old := s.currentMeta()
	meta := segmentMeta{Version: segmentVersion, Before: old.Before, Last: old.Before, Retention: k}
	if err := createSegmentFile(path, &meta); err != nil {
		return err
	}
	db, err := openDatabase(path, bolt.Options{NoSync: true})
	if err != nil {
		return err
	}
	for p := newPacer(ctx); err == nil && meta.Last < old.Last; {
		if err = l.reduceBatch(s, db, &meta, old.Last); err == nil {
			err = p.pace()
		}
	}
	if err = errors.Join(err, db.bolt.Sync(), db.close()); err == nil {
		err = s.replaceFile(path, meta)
	}
	return errors.Join(err, removeIfExists(path))
}

// replaceFile moves a file with the given metadata over that of a sealed segment.
func (s *segment) replaceFile(path string, meta segmentMeta) error {
	s.dbMu.Lock()
	defer s.dbMu.Unlock()
	if err := s.health.err(); err != nil { // it may have been set aside
		return err
	}
	if err := os.Rename(path, s.path()); err != nil {
		return err
	}
	db, err := openDatabase(s.path(), bolt.Options{ReadOnly: true})
	if err != nil {
		return err // the next read finds the file replaced, which starts a repair
	}
	old := s.db
	s.db = db
	s.mu.Lock()
	s.meta = meta
	s.mu.Unlock()
	return errors.Join(old.close(), atomicfile.SyncDir(s.dir))
}

// reduceBatch copies the retained part of the next batch of records from s to db.
func (l *Ledger) reduceBatch(s *segment, db *database, meta *segmentMeta, last uint64) error {
	encoded, err := s.readBatch(meta.Last+1, last)
	if err != nil {
		return err
	}
	list := make([]NumberedRecord, len(encoded))
	for i, b := range encoded {
		r, err := Decode(b)
		if err != nil {
			return err
		}
		// Apply corrections first, so that rollups can be rebuilt from the reduced record.
		if r.Job != nil && r.Job.Times.End < meta.Retention.Jobs {
			if r.Job, err = l.applyCorrections(r.Job); err != nil {
				return err
			}
		}
		list[i] = NumberedRecord{Number: meta.Last + 1 + uint64(i), Record: meta.Retention.Reduce(&r)}
	}
	return appendRecords(db, meta, list)
}

// trimRollups deletes rollups and events that are past retention.
func (l *Ledger) trimRollups(k accounting.Retention, zone *time.Location) error {
	l.rollupMu.Lock()
	defer l.rollupMu.Unlock()
	if _, err := l.prepareRollups(zone); err != nil {
		return err
	}
	err := l.rollups.Load().update(func(tx *transaction) error {
		from := uint64Key(uint64(k.UsageStart(zone)))
		for _, g := range rollup.Grains() {
			deleteBefore(tx.table(grainBucket(g)), from)
		}
		deleteBefore(tx.table(bucketCluster), from)
		deleteBefore(tx.table(bucketEvent), uint64Key(uint64(k.Events)))
		return nil
	})
	if err != nil {
		return fmt.Errorf("ledger: delete expired rollups: %w", err)
	}
	return nil
}

func deleteBefore(t *table, end []byte) {
	var keys [][]byte
	for k := range t.from(nil) {
		if bytes.Compare(k, end) >= 0 {
			break
		}
		keys = append(keys, bytes.Clone(k))
	}
	for _, k := range slices.Backward(keys) { // so that no search has to cross emptied pages
		t.delete(k)
	}
}
