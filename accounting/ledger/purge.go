package ledger

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	bolt "go.etcd.io/bbolt"

	"muster/accounting"
	"muster/accounting/rollup"
	"muster/job"
)

const unfinishedPurge = "purge.new"

// Keep says from which ends on records are kept. What is older is not shown from now on;
// Purge deletes it.
func (l *Ledger) Keep(k accounting.Kept) {
	if *l.kept.Load() != k {
		l.kept.Store(&k)
	}
}

// Purge deletes what is not kept any longer, month by month, but never from the last one, to
// which records are added. What is left of a month is packed. It takes its time, as Pack does.
func (l *Ledger) Purge(ctx context.Context, zone *time.Location) error {
	kept := *l.kept.Load()
	if kept == (accounting.Kept{}) {
		return nil
	}
	if err := l.trimSums(kept, zone); err != nil {
		return err
	}
	list := l.snapshot()
	for _, s := range list[:max(0, len(list)-1)] {
		due, err := s.exceeds(kept)
		if err == nil && due {
			err = l.purge(ctx, s, kept)
		}
		if err != nil {
			return fmt.Errorf("ledger: purge month %s: %w", s.month, err)
		}
	}
	return nil
}

// exceeds tells whether a segment can have records of which less is kept than is there.
func (s *segment) exceeds(k accounting.Kept) (bool, error) {
	begin, err := time.Parse(monthFormat, s.month)
	if err != nil {
		return false, err
	}
	meta := s.state()
	first := job.Time(begin.UnixMilli())
	end := job.Time(begin.AddDate(0, 1, 0).UnixMilli())
	if !k.Reduces(meta.Kept, 0, end) {
		return false, nil // no need to look into it
	}
	head := s.packed.Load()
	if head == nil {
		err = s.view(func(tx *bolt.Tx) error {
			head = headOf(tx, &meta)
			return nil
		})
	}
	if err == nil && head.FirstEnd != 0 {
		first = min(first, head.FirstEnd)
	}
	return k.Reduces(meta.Kept, first, end), err
}

// purge writes the segment anew, with what is kept of each record.
func (l *Ledger) purge(ctx context.Context, s *segment, k accounting.Kept) error {
	path := filepath.Join(s.dir, unfinishedPurge)
	if err := removed(path); err != nil {
		return err
	}
	db, err := bolt.Open(path, 0o600, &bolt.Options{Timeout: lockWait, NoSync: true})
	if err != nil {
		return err
	}
	old := s.state()
	meta := segmentMeta{Version: version, Before: old.Before, Last: old.Before, Kept: k}
	err = layOut(db, &meta)
	for err == nil && meta.Last < old.Last {
		start := time.Now()
		if err = l.reduceSome(s, db, &meta, old.Last); err == nil {
			err = rest(ctx, start)
		}
	}
	if err == nil {
		err = s.packFrom(ctx, meta, db.View)
	}
	return errors.Join(err, db.Close(), removed(path))
}

// reduceSome puts what is kept of the next records into another file.
func (l *Ledger) reduceSome(s *segment, db *bolt.DB, meta *segmentMeta, last uint64) error {
	encoded, err := s.encoded(meta.Last+1, last)
	if err != nil {
		return err
	}
	list := make([]Numbered, len(encoded))
	for i, b := range encoded {
		r, err := Decode(b)
		if err != nil {
			return err
		}
		if r.Job != nil && r.Job.Times.End < meta.Kept.Jobs { // the sums can be made anew of what stays
			if r.Job, err = l.corrected(r.Job); err != nil {
				return err
			}
		}
		list[i] = Numbered{Number: meta.Last + 1 + uint64(i), Record: meta.Kept.Reduce(&r)}
	}
	return db.Update(func(tx *bolt.Tx) error { return putRecords(tx, meta, list) })
}

// trimSums deletes the sums and events that are not kept any longer.
func (l *Ledger) trimSums(k accounting.Kept, zone *time.Location) error {
	l.rolling.Lock()
	defer l.rolling.Unlock()
	if _, err := l.rollupsFor(zone); err != nil {
		return err
	}
	err := l.rollups.Update(func(tx *bolt.Tx) error {
		from := number(uint64(k.UsageFrom(zone)))
		for _, g := range rollup.Grains() {
			if err := deleteBefore(tx.Bucket(bucketOf(g)), from); err != nil {
				return err
			}
		}
		return errors.Join(deleteBefore(tx.Bucket([]byte(bucketCluster)), from), deleteBefore(tx.Bucket([]byte(bucketEvent)), number(uint64(k.Events))),
			deleteBefore(tx.Bucket([]byte(bucketAcross)), number(uint64(k.Jobs.Unix()))))
	})
	if err != nil {
		return fmt.Errorf("ledger: delete old sums: %w", err)
	}
	return nil
}

func deleteBefore(b *bolt.Bucket, end []byte) error {
	var keys [][]byte
	c := b.Cursor()
	for k, _ := c.First(); k != nil && bytes.Compare(k, end) < 0; k, _ = c.Next() {
		keys = append(keys, bytes.Clone(k))
	}
	for _, k := range keys {
		if err := b.Delete(k); err != nil {
			return err
		}
	}
	return nil
}
