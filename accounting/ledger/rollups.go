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

	"muster/accounting"
	"muster/accounting/rollup"
	"muster/internal/wire"
	"muster/job"
)

// The sums over the records are in a file of their own. They follow from the records
// up to a number, which is kept with them in the same transaction, and from the time
// zone. They are no part of the checksums.
const (
	rollupFile    = "rollup.db"
	rollupVersion = 4

	bucketCluster = "cluster" // start of an hour: rollup.Cluster
	bucketEvent   = "event"   // end, number: accounting.Event
)

// bucketOf is the bucket of a grain: start, key: rollup.Sum.
func bucketOf(g rollup.Grain) []byte {
	return [][]byte{[]byte("month"), []byte("day"), []byte("hour")}[g]
}

// rollupMeta says how far the sums go.
type rollupMeta struct {
	Version uint32
	Zone    string
	Through uint64 // number of the last record in the sums
}

// Code implements wire.Message.
func (m *rollupMeta) Code(c *wire.Coder) {
	wire.Uint(c, 1, &m.Version)
	c.String(2, &m.Zone)
	c.Uint64(3, &m.Through)
}

func openRollups(dir string) (*bolt.DB, error) {
	db, err := bolt.Open(filepath.Join(dir, rollupFile), 0o600, &bolt.Options{Timeout: lockWait})
	if err != nil {
		return nil, fmt.Errorf("ledger: the sums in %s: %w; if the file is damaged, remove it: it is made anew from the records", filepath.Join(dir, rollupFile), err)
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

// ErrRolling is wrapped by the error of Use while sums are made from many records.
var ErrRolling = errors.New("the sums over finished jobs are being made")

const (
	// rollRecords is how many records are added to the sums in one transaction.
	rollRecords = 20_000
	// rollLag is how many records may be missing in the sums: so many are read one by
	// one for an answer.
	rollLag = 100_000
)

// Roll adds records that the sums lack, some at a time, and tells whether more are
// left. If the sums are for another time zone, they are made anew.
func (l *Ledger) Roll(ctx context.Context, zone *time.Location) (more bool, err error) {
	l.rolling.Lock()
	defer l.rolling.Unlock()
	meta, err := l.rollupsFor(zone)
	if err != nil {
		return false, err
	}
	last := l.Last()
	if meta.Through >= last {
		return false, nil
	}
	batch := rollup.NewBatch(rollup.Calendar{Zone: zone})
	kept := *l.kept.Load()
	events := map[uint64]*accounting.Event{}
	days := []across(nil)
	var fixes []Numbered
	through := min(last, meta.Through+rollRecords)
	err = l.records(ctx, meta.Through+1, through, func(n uint64, r *accounting.Record) {
		batch.Add(r)
		days = append(days, acrossOf(n, r)...)
		if r.Event != nil && r.Event.To >= kept.Events {
			events[n] = r.Event
		}
		if r.Correction != nil {
			fixes = append(fixes, Numbered{Number: n, Record: *r})
		}
	})
	moved := &moves{l: l, batch: batch, summed: map[accounting.Attempt]accounting.Corrected{}}
	for i := 0; err == nil && i < len(fixes); i++ {
		err = moved.take(fixes[i].Correction)
	}
	if err != nil {
		return false, err
	}
	batch.Leave(kept.UsageFrom(zone))
	meta.Through = through
	err = l.rollups.Update(func(tx *bolt.Tx) error {
		return errors.Join(putBatch(tx, &meta, batch, events), putAcross(tx, days), putCorrections(tx, fixes), moved.put(tx))
	})
	if err != nil {
		return false, fmt.Errorf("ledger: sums through record %d: %w", through, err)
	}
	l.corrections.rolled(through)
	return through < last, nil
}

// rollupsFor empties the sums if they are of another version or time zone.
func (l *Ledger) rollupsFor(zone *time.Location) (meta rollupMeta, err error) {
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
		if err := tx.DeleteBucket([]byte(bucketSummed)); err != nil && !errors.Is(err, bolt.ErrBucketNotFound) {
			return err
		}
		for _, name := range append([][]byte{[]byte(bucketMeta), []byte(bucketCluster), []byte(bucketEvent), []byte(bucketAcross)}, grainBuckets()...) {
			if err := tx.DeleteBucket(name); err != nil && !errors.Is(err, bolt.ErrBucketNotFound) {
				return err
			}
			if _, err := tx.CreateBucket(name); err != nil {
				return err
			}
		}
		return putRollupMeta(tx, &want)
	})
	if err != nil {
		return want, fmt.Errorf("ledger: empty the sums: %w", err)
	}
	return want, nil
}

func grainBuckets() [][]byte {
	var out [][]byte
	for _, g := range rollup.Grains() {
		out = append(out, bucketOf(g))
	}
	return out
}

func putRollupMeta(tx *bolt.Tx, m *rollupMeta) error {
	return tx.Bucket([]byte(bucketMeta)).Put([]byte(bucketMeta), wire.Encode(nil, m))
}

// keyedSum is a sum with its place in the file.
type keyedSum struct {
	grain rollup.Grain
	key   []byte
	sum   *rollup.Sum
}

// inOrder lists sums by their keys. A page of the file that many keys go into is put in
// order again for each that does not come at its end.
func inOrder(sums map[rollup.Slot]*rollup.Sum) []keyedSum {
	list := make([]keyedSum, 0, len(sums))
	for slot, sum := range sums {
		list = append(list, keyedSum{slot.Grain, wire.Encode(number(uint64(slot.Start)), &slot.Key), sum})
	}
	slices.SortFunc(list, func(a, b keyedSum) int { return cmp.Or(cmp.Compare(a.grain, b.grain), bytes.Compare(a.key, b.key)) })
	return list
}

// putBatch adds what was gathered to what is there.
func putBatch(tx *bolt.Tx, meta *rollupMeta, batch *rollup.Batch, events map[uint64]*accounting.Event) error {
	for _, s := range inOrder(batch.Sums) {
		b := tx.Bucket(bucketOf(s.grain))
		key := s.key
		sum := s.sum
		b.FillPercent = 0.9 // nearly all keys come at the end
		if old := b.Get(key); old != nil {
			var have rollup.Sum
			if err := wire.Decode(old, &have); err != nil {
				return err
			}
			sum.Add(&have)
		}
		if sum.Empty() { // all of it is in others now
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
		if old := b.Get(number(uint64(start))); old != nil {
			var have rollup.Cluster
			if err := wire.Decode(old, &have); err != nil {
				return err
			}
			hour.Add(&have)
		}
		if err := b.Put(number(uint64(start)), wire.Encode(nil, hour)); err != nil {
			return err
		}
	}
	b = tx.Bucket([]byte(bucketEvent))
	for n, e := range events {
		if err := b.Put(append(number(uint64(e.To)), number(n)...), wire.Encode(nil, e)); err != nil {
			return err
		}
	}
	return putRollupMeta(tx, meta)
}

// records calls f with records by their numbers.
func (l *Ledger) records(ctx context.Context, from, through uint64, f func(n uint64, r *accounting.Record)) error {
	return l.Encoded(ctx, from, through, func(first uint64, list [][]byte) error {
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

// Use sums up what was used between two moments, in seconds since the epoch, from
// the records up to the number through. The moments are moved outwards to whole hours
// of the zone.
func (l *Ledger) Use(ctx context.Context, zone *time.Location, from, to int64) (u *rollup.Use, through uint64, err error) {
	kept := *l.kept.Load()
	last := l.Last()
	u = rollup.NewUse(rollup.Calendar{Zone: zone}, from, to)
	u.Begin = max(u.From, kept.UsageFrom(zone))
	var meta rollupMeta
	err = l.rollups.View(func(tx *bolt.Tx) error {
		if meta, err = readRollupMeta(tx); err != nil {
			return err
		}
		if meta.Zone != zone.String() {
			meta.Through = 0 // nothing that is there counts
		}
		if last > meta.Through+rollLag {
			return fmt.Errorf("%w: %d of %d records are in them", ErrRolling, meta.Through, last)
		}
		if meta.Through == 0 {
			return nil
		}
		sums := &sumReader{tx: tx, u: u, of: map[string]*rollup.Sum{}, names: map[string]string{}}
		sums.coder.Intern = sums.name
		if err := u.Cover(sums.take); err != nil {
			return err
		}
		return errors.Join(takeHours(tx, u), takeEvents(tx, u, kept.Events))
	})
	if err != nil {
		return nil, 0, fmt.Errorf("ledger: the sums: %w", err)
	}
	err = l.records(ctx, meta.Through+1, last, func(_ uint64, r *accounting.Record) { u.Add(r, 0) })
	return u, last, err
}

// sumReader adds sums up. A month that begins on its second day is made of a hundred thousand, so each
// key is read once, and names are shared.
type sumReader struct {
	tx    *bolt.Tx
	u     *rollup.Use
	of    map[string]*rollup.Sum // by the key as it is kept
	names map[string]string
	coder wire.Coder
	one   rollup.Sum
}

// take adds those of one hour, day or month.
func (r *sumReader) take(g rollup.Grain, start int64) error {
	prefix := number(uint64(start))
	c := r.tx.Bucket(bucketOf(g)).Cursor()
	for k, v := c.Seek(prefix); bytes.HasPrefix(k, prefix); k, v = c.Next() {
		k = k[len(prefix):]
		to := r.of[string(k)]
		if to == nil {
			var key rollup.Key
			if err := wire.Decode(k, &key); err != nil {
				return err
			}
			to = r.u.Of(key)
			r.of[string(k)] = to
		}
		r.one = rollup.Sum{Held: r.one.Held[:0]}
		if err := r.coder.Next(v, &r.one); err != nil {
			return err
		}
		r.u.Take(start, to, &r.one)
	}
	return nil
}

func (r *sumReader) name(b []byte) string {
	name, ok := r.names[string(b)]
	if !ok {
		name = string(b)
		r.names[name] = name
	}
	return name
}

func takeHours(tx *bolt.Tx, u *rollup.Use) error {
	c := tx.Bucket([]byte(bucketCluster)).Cursor()
	for k, v := c.Seek(number(uint64(u.Begin))); k != nil && int64(binary.BigEndian.Uint64(k)) < u.To; k, v = c.Next() {
		var hour rollup.Cluster
		if err := wire.Decode(v, &hour); err != nil {
			return err
		}
		u.TakeHour(int64(binary.BigEndian.Uint64(k)), &hour)
	}
	return nil
}

// takeEvents takes those that are kept, ended within the stretch or later and began before
// its end.
func takeEvents(tx *bolt.Tx, u *rollup.Use, kept job.Time) error {
	c := tx.Bucket([]byte(bucketEvent)).Cursor()
	for k, v := c.Seek(number(uint64(max(u.From*1000, int64(kept))))); k != nil; k, v = c.Next() {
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
