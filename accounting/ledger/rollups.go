package ledger

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	bolt "go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"muster/accounting"
	"muster/accounting/rollup"
	"muster/internal/wire"
	"muster/job"
)

// Rollups live in their own file. They are derived from the time zone and from the records up to a
// number that is stored in the same transaction. The segment checksums do not cover them.
const (
	rollupFile    = "rollup.db"
	rollupVersion = 4

	bucketCluster = "cluster" // start of hour -> rollup.ClusterTotals
	bucketEvent   = "event"   // end time, record number -> accounting.Event
)

// grainBucket returns the bucket for a grain. It maps period start and rollup.Key to a
// rollup.Totals.
func grainBucket(g rollup.Grain) []byte {
	return [][]byte{[]byte("month"), []byte("day"), []byte("hour")}[g]
}

// rollupMeta records what the rollup file was built from.
type rollupMeta struct {
	Version uint32 `wire:"1"`
	Zone    string `wire:"2"`
	Through uint64 `wire:"3"` // number of the last record rolled up
}

func openRollups(dir string) (*bolt.DB, error) {
	db, err := bolt.Open(filepath.Join(dir, rollupFile), 0o600, &bolt.Options{Timeout: lockTimeout})
	if err != nil {
		return nil, fmt.Errorf("ledger: open rollup file %s: %w; if it is damaged, remove it and it will be rebuilt from the records", filepath.Join(dir, rollupFile), err)
	}
	return db, nil
}

func readRollupMeta(tx *bolt.Tx) (rollupMeta, error) {
	var m rollupMeta
	b := tx.Bucket([]byte(bucketMeta))
	if b == nil {
		return m, nil
	}
	err := wire.Decode(b.Get([]byte(bucketMeta)), &m)
	return m, err
}

// ErrRollupBehind is wrapped by the error from Usage while too many records are waiting to be
// rolled up.
var ErrRollupBehind = errors.New("usage rollups are still being built")

const (
	// rollupBatchSize is the number of records rolled up per transaction.
	rollupBatchSize = 20_000
	// maxRollupLag is how many records the rollups may be behind. Queries read those records
	// individually.
	maxRollupLag = 100_000
)

// RollUp adds the next batch of records to the rollups and reports whether more remain. Rollups
// built for a different time zone are discarded and rebuilt.
func (l *Ledger) RollUp(ctx context.Context, zone *time.Location) (more bool, err error) {
	l.rollupMu.Lock()
	defer l.rollupMu.Unlock()
	meta, err := l.prepareRollups(zone)
	if err != nil {
		return false, err
	}
	last := l.Last()
	if meta.Through >= last {
		return false, nil
	}
	batch := rollup.NewBatch(rollup.Calendar{Zone: zone})
	retention := *l.retention.Load()
	events := map[uint64]*accounting.Event{}
	days := []dayEntry(nil)
	var corrections []NumberedRecord
	through := min(last, meta.Through+rollupBatchSize)
	err = l.forEachRecord(ctx, meta.Through+1, through, func(n uint64, r *accounting.Record) {
		batch.Add(r)
		days = append(days, dayEntries(n, r)...)
		if r.Event != nil && r.Event.To >= retention.Events {
			events[n] = r.Event
		}
		if r.Correction != nil {
			corrections = append(corrections, NumberedRecord{Number: n, Record: *r})
		}
	})
	adjuster := &rollupAdjuster{ledger: l, batch: batch, summed: map[accounting.Attempt]accounting.CorrectedFields{}}
	for i := 0; err == nil && i < len(corrections); i++ {
		err = adjuster.apply(corrections[i].Correction)
	}
	if err != nil {
		return false, err
	}
	batch.DropBefore(retention.UsageStart(zone))
	meta.Through = through
	err = l.rollups.Update(func(tx *bolt.Tx) error {
		return errors.Join(putBatch(tx, &meta, batch, events), putDayEntries(tx, days), putCorrections(tx, corrections), adjuster.put(tx))
	})
	if err != nil {
		return false, fmt.Errorf("ledger: write rollups through record %d: %w", through, err)
	}
	l.corrections.dropThrough(through)
	return through < last, nil
}

// prepareRollups returns the rollup metadata, first resetting the rollups if their version or time
// zone does not match.
func (l *Ledger) prepareRollups(zone *time.Location) (meta rollupMeta, err error) {
	err = l.rollups.View(func(tx *bolt.Tx) error {
		meta, err = readRollupMeta(tx)
		return err
	})
	want := rollupMeta{Version: rollupVersion, Zone: zone.String(), Through: meta.Through}
	if err == nil && meta == want {
		return meta, nil
	}
	want.Through = 0
	err = l.rollups.Update(func(tx *bolt.Tx) error {
		if err := tx.DeleteBucket([]byte(bucketSummed)); err != nil && !errors.Is(err, bolterrors.ErrBucketNotFound) {
			return err
		}
		for _, name := range append([][]byte{[]byte(bucketMeta), []byte(bucketCluster), []byte(bucketEvent), []byte(bucketDayIndex)}, grainBuckets()...) {
			if err := tx.DeleteBucket(name); err != nil && !errors.Is(err, bolterrors.ErrBucketNotFound) {
				return err
			}
			if _, err := tx.CreateBucket(name); err != nil {
				return err
			}
		}
		return putRollupMeta(tx, &want)
	})
	if err != nil {
		return want, fmt.Errorf("ledger: reset rollups: %w", err)
	}
	return want, nil
}

func grainBuckets() [][]byte {
	var out [][]byte
	for _, g := range rollup.Grains() {
		out = append(out, grainBucket(g))
	}
	return out
}

func putRollupMeta(tx *bolt.Tx, m *rollupMeta) error {
	return tx.Bucket([]byte(bucketMeta)).Put([]byte(bucketMeta), wire.Encode(nil, m))
}

// keyedSum is a rollup value with its bucket and key.
type keyedSum struct {
	grain rollup.Grain
	key   []byte
	sum   *rollup.Totals
}

// sortedSums returns the sums in key order. bbolt shifts a page's contents for every key that is
// not inserted at its end, so sorted inserts are much faster.
func sortedSums(sums map[rollup.Slot]*rollup.Totals) []keyedSum {
	list := make([]keyedSum, 0, len(sums))
	for slot, sum := range sums {
		list = append(list, keyedSum{slot.Grain, wire.Encode(uint64Key(uint64(slot.Start)), &slot.Key), sum})
	}
	slices.SortFunc(list, func(a, b keyedSum) int { return cmp.Or(cmp.Compare(a.grain, b.grain), bytes.Compare(a.key, b.key)) })
	return list
}

// putBatch adds a batch and its events to the stored rollups.
func putBatch(tx *bolt.Tx, meta *rollupMeta, batch *rollup.Batch, events map[uint64]*accounting.Event) error {
	for _, s := range sortedSums(batch.Totals) {
		b := tx.Bucket(grainBucket(s.grain))
		key := s.key
		sum := s.sum
		b.FillPercent = 0.9 // nearly all keys are appended
		if old := b.Get(key); old != nil {
			var have rollup.Totals
			if err := wire.Decode(old, &have); err != nil {
				return err
			}
			sum.Add(&have)
		}
		if sum.IsZero() { // corrections moved all its usage to other keys
			if err := b.Delete(key); err != nil {
				return err
			}
			continue
		}
		if err := b.Put(key, wire.Encode(nil, sum)); err != nil {
			return err
		}
	}
	b := tx.Bucket([]byte(bucketCluster))
	for start, hour := range batch.Hours {
		if old := b.Get(uint64Key(uint64(start))); old != nil {
			var have rollup.ClusterTotals
			if err := wire.Decode(old, &have); err != nil {
				return err
			}
			hour.Add(&have)
		}
		if err := b.Put(uint64Key(uint64(start)), wire.Encode(nil, hour)); err != nil {
			return err
		}
	}
	b = tx.Bucket([]byte(bucketEvent))
	for n, e := range events {
		if err := b.Put(append(uint64Key(uint64(e.To)), uint64Key(n)...), wire.Encode(nil, e)); err != nil {
			return err
		}
	}
	return putRollupMeta(tx, meta)
}

// forEachRecord decodes the records numbered from to through and passes each to f.
func (l *Ledger) forEachRecord(ctx context.Context, from, through uint64, f func(n uint64, r *accounting.Record)) error {
	return l.ReadEncoded(ctx, from, through, func(first uint64, list [][]byte) error {
		for i, b := range list {
			r, err := Decode(b)
			if err != nil {
				return fmt.Errorf("record %d: %w", first+uint64(i), err)
			}
			f(first+uint64(i), &r)
		}
		return nil
	})
}

// Usage returns the usage between two times in Unix seconds, widened to whole hours in zone.
// through is the number of the last record included.
func (l *Ledger) Usage(ctx context.Context, zone *time.Location, from, to int64) (u *rollup.Report, through uint64, err error) {
	retention := *l.retention.Load()
	last := l.Last()
	u = rollup.NewReport(rollup.Calendar{Zone: zone}, from, to)
	u.Begin = max(u.From, retention.UsageStart(zone))
	var meta rollupMeta
	err = l.rollups.View(func(tx *bolt.Tx) error {
		if meta, err = readRollupMeta(tx); err != nil {
			return err
		}
		if meta.Zone != zone.String() {
			meta.Through = 0 // built for another zone, so unusable
		}
		if last > meta.Through+maxRollupLag {
			return fmt.Errorf("%w: %d of %d records processed", ErrRollupBehind, meta.Through, last)
		}
		if meta.Through == 0 {
			return nil
		}
		sums := &sumReader{tx: tx, report: u, byKey: map[string]*rollup.Totals{}, names: map[string]string{}}
		sums.coder.Intern = sums.intern
		if err := u.EachPeriod(sums.addPeriod); err != nil {
			return err
		}
		return errors.Join(addHours(tx, u), addEvents(tx, u, retention.Events))
	})
	if err != nil {
		return nil, 0, fmt.Errorf("ledger: read rollups: %w", err)
	}
	err = l.forEachRecord(ctx, meta.Through+1, last, func(_ uint64, r *accounting.Record) { u.Add(r, 0) })
	return u, last, err
}

// sumReader accumulates stored rollups into a report. A month-long range that starts on the second
// day covers about 100,000 values, so each key is decoded only once and names are interned.
type sumReader struct {
	tx      *bolt.Tx
	report  *rollup.Report
	byKey   map[string]*rollup.Totals // by encoded key
	names   map[string]string
	coder   wire.Coder
	scratch rollup.Totals
}

// addPeriod adds the rollups of one hour, day or month.
func (r *sumReader) addPeriod(g rollup.Grain, start int64) error {
	prefix := uint64Key(uint64(start))
	c := r.tx.Bucket(grainBucket(g)).Cursor()
	for k, v := c.Seek(prefix); bytes.HasPrefix(k, prefix); k, v = c.Next() {
		k = k[len(prefix):]
		to := r.byKey[string(k)]
		if to == nil {
			var key rollup.Key
			if err := wire.Decode(k, &key); err != nil {
				return err
			}
			to = r.report.TotalsFor(key)
			r.byKey[string(k)] = to
		}
		r.scratch = rollup.Totals{Allocated: r.scratch.Allocated[:0]}
		if err := r.coder.Next(v, &r.scratch); err != nil {
			return err
		}
		r.report.AddPeriod(start, to, &r.scratch)
	}
	return nil
}

func (r *sumReader) intern(b []byte) string {
	name, ok := r.names[string(b)]
	if !ok {
		name = string(b)
		r.names[name] = name
	}
	return name
}

func addHours(tx *bolt.Tx, u *rollup.Report) error {
	c := tx.Bucket([]byte(bucketCluster)).Cursor()
	for k, v := c.Seek(uint64Key(uint64(u.Begin))); k != nil && int64(binary.BigEndian.Uint64(k)) < u.To; k, v = c.Next() {
		var hour rollup.ClusterTotals
		if err := wire.Decode(v, &hour); err != nil {
			return err
		}
		u.AddHour(int64(binary.BigEndian.Uint64(k)), &hour)
	}
	return nil
}

// addEvents adds the retained events that overlap the report's interval.
func addEvents(tx *bolt.Tx, u *rollup.Report, cutoff job.Time) error {
	c := tx.Bucket([]byte(bucketEvent)).Cursor()
	for k, v := c.Seek(uint64Key(uint64(max(u.From*1000, int64(cutoff))))); k != nil; k, v = c.Next() {
		var e accounting.Event
		if err := wire.Decode(v, &e); err != nil {
			return err
		}
		if e.From.Unix() < u.To {
			u.Events = append(u.Events, e)
		}
	}
	return nil
}
