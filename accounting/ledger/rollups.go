package ledger

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	bolt "go.etcd.io/bbolt"

	"muster/accounting"
	"muster/accounting/rollup"
	"muster/internal/boltfile"
	"muster/internal/wire"
	"muster/job"
)

// Rollups live in their own file. They are derived from the time zone and from the records up to a
// number that is stored in the same transaction.
const (
	rollupFile    = "rollup.db"
	rollupVersion = 7

	bucketCluster = "cluster" // start of hour -> rollup.ClusterTotals
	bucketEvent   = "event"   // end time, record number -> accounting.Event
)

// grainBucket returns the bucket for a grain. It maps period start and rollup.Key to a
// rollup.Totals.
func grainBucket(g rollup.Grain) string { return []string{"month", "day", "hour"}[g] }

// rollupMeta records what the rollup file was built from.
type rollupMeta struct {
	Version uint32 `wire:"1"`
	Zone    string `wire:"2"`
	Through uint64 `wire:"3"` // number of the last record rolled up
}

// derivedTables returns the tables of the rollup file that are emptied when it is rebuilt.
func derivedTables() []string {
	names := []string{bucketMeta, bucketCluster, bucketEvent, bucketSummed}
	for _, g := range rollup.Grains() {
		names = append(names, grainBucket(g))
	}
	return names
}

func rollupTables() []string { return append(derivedTables(), bucketMerged) }

// rollupDB is an open rollup file. Once it is damaged, all its transactions fail.
type rollupDB struct {
	path   string
	health health

	mu sync.RWMutex // guards db; held for the whole of a transaction
	db *database    // nil if the file was too damaged to open
}

// openRollups opens the rollup file, creating it if necessary.
func (l *Ledger) openRollups() error {
	r := &rollupDB{path: filepath.Join(l.dir, rollupFile), health: health{onDamage: l.reportDamage}}
	var err error
	r.db, err = openDatabase(r.path, bolt.Options{})
	if errors.Is(err, fs.ErrNotExist) {
		err = createDatabase(r.path+".new", rollupTables(), func(*transaction) {})
		if err == nil {
			err = os.Rename(r.path+".new", r.path)
		}
		if err == nil {
			r.db, err = openDatabase(r.path, bolt.Options{})
		}
	}
	if err != nil && !errors.Is(err, boltfile.ErrDamaged) {
		return fmt.Errorf("ledger: open rollup file %s: %w", r.path, err)
	}
	r.health.observe(r.path, err)
	l.rollups.Store(r)
	return nil
}

// replaceRollups replaces a damaged rollup file with an empty one, which RollUp fills again.
func (l *Ledger) replaceRollups() error {
	old := l.rollups.Load()
	old.close() // an error about a damaged file changes nothing
	if err := removeIfExists(old.path); err != nil {
		return err
	}
	return l.openRollups()
}

func (r *rollupDB) view(f func(*transaction) error) error {
	return r.withDatabase(func(db *database) error { return db.view(f) })
}

func (r *rollupDB) update(f func(*transaction) error) error {
	return r.withDatabase(func(db *database) error { return db.update(f) })
}

func (r *rollupDB) withDatabase(f func(*database) error) error {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if err := r.health.err(); err != nil {
		return err
	}
	return r.health.observe(r.path, f(r.db))
}

func (r *rollupDB) close() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.db == nil {
		return nil
	}
	return r.db.close()
}

// readRollupMeta returns the metadata, which is zero in a new file.
func readRollupMeta(tx *transaction) (rollupMeta, error) {
	var m rollupMeta
	err := wire.Decode(tx.table(bucketMeta).get([]byte(bucketMeta)), &m)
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
	last, err := l.completeLast()
	if err != nil || meta.Through >= last {
		return false, err
	}
	batch := rollup.NewBatch(rollup.Calendar{Zone: zone})
	retention := *l.retention.Load()
	events := map[uint64]*accounting.Event{}
	var corrections []NumberedRecord
	through := min(last, meta.Through+rollupBatchSize)
	err = l.forEachRecord(ctx, meta.Through+1, through, func(n uint64, r *accounting.Record) {
		batch.Add(r)
		if r.Event != nil && r.Event.Kind != accounting.GPUsSampled && r.Event.To >= retention.Events {
			events[n] = r.Event
		}
		if r.Correction != nil {
			corrections = append(corrections, NumberedRecord{Number: n, Record: *r})
		}
	})
	adjuster := &rollupAdjuster{ledger: l, batch: batch, summed: map[accounting.Attempt]accounting.CorrectedFields{}}
	for i := 0; err == nil && i < len(corrections); i++ {
		err = adjuster.apply(ctx, corrections[i].Correction)
	}
	if err != nil {
		return false, err
	}
	batch.DropBefore(retention.UsageStart(zone))
	meta.Through = through
	err = l.rollups.Load().update(func(tx *transaction) error {
		adjuster.put(tx)
		return errors.Join(putBatch(tx, &meta, batch, events), putCorrections(tx, corrections))
	})
	if err != nil {
		return false, fmt.Errorf("ledger: write rollups through record %d: %w", through, err)
	}
	l.corrections.Load().dropThrough(through)
	return through < last, nil
}

// prepareRollups returns the rollup metadata, first resetting the rollups if their version or time
// zone does not match.
func (l *Ledger) prepareRollups(zone *time.Location) (meta rollupMeta, err error) {
	err = l.rollups.Load().view(func(tx *transaction) error {
		meta, err = readRollupMeta(tx)
		return err
	})
	want := rollupMeta{Version: rollupVersion, Zone: zone.String(), Through: meta.Through}
	if err != nil || meta == want {
		return meta, err
	}
	want.Through = 0
	err = l.rollups.Load().update(func(tx *transaction) error {
		tx.resetTables(derivedTables()...)
		putRollupMeta(tx, &want)
		return nil
	})
	if err != nil {
		return want, fmt.Errorf("ledger: reset rollups: %w", err)
	}
	return want, nil
}

func putRollupMeta(tx *transaction, m *rollupMeta) {
	tx.table(bucketMeta).put([]byte(bucketMeta), wire.Encode(nil, m))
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
func putBatch(tx *transaction, meta *rollupMeta, batch *rollup.Batch, events map[uint64]*accounting.Event) error {
	for _, s := range sortedSums(batch.Totals) {
		b := tx.table(grainBucket(s.grain))
		key := s.key
		sum := s.sum
		b.setFillPercent(0.9) // nearly all keys are appended
		if old := b.get(key); old != nil {
			var have rollup.Totals
			if err := wire.Decode(old, &have); err != nil {
				return err
			}
			sum.Add(&have)
		}
		if sum.IsZero() { // corrections moved all its usage to other keys
			b.delete(key)
			continue
		}
		b.put(key, wire.Encode(nil, sum))
	}
	b := tx.table(bucketCluster)
	for start, hour := range batch.Hours {
		if old := b.get(uint64Key(uint64(start))); old != nil {
			var have rollup.ClusterTotals
			if err := wire.Decode(old, &have); err != nil {
				return err
			}
			hour.Add(&have)
		}
		b.put(uint64Key(uint64(start)), wire.Encode(nil, hour))
	}
	b = tx.table(bucketEvent)
	for n, e := range events {
		b.put(append(uint64Key(uint64(e.To)), uint64Key(n)...), wire.Encode(nil, e))
	}
	putRollupMeta(tx, meta)
	return nil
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
	last, err := l.completeLast()
	if err != nil {
		return nil, 0, err
	}
	u = rollup.NewReport(rollup.Calendar{Zone: zone}, from, to)
	u.Begin = max(u.From, retention.UsageStart(zone))
	var meta rollupMeta
	err = l.rollups.Load().view(func(tx *transaction) error {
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
	err = l.forEachRecord(ctx, meta.Through+1, last, func(_ uint64, r *accounting.Record) { u.Add(r) })
	return u, max(last, meta.Through), err
}

// sumReader accumulates stored rollups into a report. A month-long range that starts on the second
// day covers about 100,000 values, so each key is decoded only once and names are interned.
type sumReader struct {
	tx      *transaction
	report  *rollup.Report
	byKey   map[string]*rollup.Totals // by encoded key
	names   map[string]string
	coder   wire.Coder
	scratch rollup.Totals
}

// addPeriod adds the rollups of one hour, day or month.
func (r *sumReader) addPeriod(g rollup.Grain, start int64) error {
	prefix := uint64Key(uint64(start))
	for k, v := range r.tx.table(grainBucket(g)).withPrefix(prefix) {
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

func addHours(tx *transaction, u *rollup.Report) error {
	for k, v := range tx.table(bucketCluster).from(uint64Key(uint64(u.Begin))) {
		if int64(binary.BigEndian.Uint64(k)) >= u.To {
			break
		}
		var hour rollup.ClusterTotals
		if err := wire.Decode(v, &hour); err != nil {
			return err
		}
		u.AddHour(int64(binary.BigEndian.Uint64(k)), &hour)
	}
	return nil
}

// addEvents adds the retained events that overlap the report's interval.
func addEvents(tx *transaction, u *rollup.Report, cutoff job.Time) error {
	for _, v := range tx.table(bucketEvent).from(uint64Key(uint64(max(u.From*1000, int64(cutoff))))) {
		var e accounting.Event
		if err := wire.Decode(v, &e); err != nil {
			return err
		}
		u.ListEvent(&e)
	}
	return nil
}
