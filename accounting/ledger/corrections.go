package ledger

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"sync"

	"muster/accounting"
	"muster/accounting/rollup"
	"muster/internal/wire"
	"muster/job"
)

// Corrections are ordinary records. The records they correct are never rewritten, so that segments
// stay identical on all replicas. The accumulated correction of each attempt is stored in the
// rollup file, up to the last record rolled up; newer corrections are held in memory.

const (
	// bucketCorrection, in a segment, lists the record numbers of its corrections.
	bucketCorrection = "correction"
	// bucketMerged, in the rollup file, maps an attemptKey to a mergedCorrection.
	bucketMerged = "holds"
	// bucketSummed, in the rollup file, maps an attemptKey to the accounting.CorrectedFields that
	// the rollups reflect.
	bucketSummed = "summed"
)

// mergedCorrection is the combined effect on one attempt of all corrections up to record number
// Through.
type mergedCorrection struct {
	Through                    uint64 `wire:"1"`
	accounting.CorrectedFields `wire:"2"`
}

func attemptKey(a accounting.Attempt) []byte {
	return binary.BigEndian.AppendUint32(append(idKey(a.ID), uint64Key(a.SLUID)...), a.Number)
}

// correctionCache holds the corrections that are not yet in the rollup file.
type correctionCache struct {
	rollups *rollupDB // the file that holds the older corrections

	mu     sync.RWMutex
	onDisk bool // the rollup file holds corrections too
	recent []NumberedRecord
	merged accounting.Corrections // recent, merged by attempt
}

func (c *correctionCache) add(list []NumberedRecord) {
	for _, r := range list {
		if r.Correction == nil {
			continue
		}
		c.mu.Lock()
		if c.merged == nil {
			c.merged = accounting.Corrections{}
		}
		c.recent = append(c.recent, r)
		c.merged.Add(r.Correction)
		c.mu.Unlock()
	}
}

// dropThrough forgets the corrections up to a record number, once they are in the rollup file.
func (c *correctionCache) dropThrough(through uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	old := c.recent
	if len(old) == 0 || old[0].Number > through {
		return
	}
	c.recent = nil
	c.merged = accounting.Corrections{}
	c.onDisk = true
	for _, r := range old {
		if r.Number > through {
			c.recent = append(c.recent, r)
			c.merged.Add(r.Correction)
		}
	}
}

// lookup returns the cached correction of an attempt, whether there is one, and whether the rollup
// file must be consulted as well.
func (c *correctionCache) lookup(a accounting.Attempt) (fields accounting.CorrectedFields, found, onDisk bool) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	fields, found = c.merged[a]
	return fields, found, c.onDisk
}

// loadCorrections caches the corrections that the rollup file does not cover yet.
func (l *Ledger) loadCorrections() error {
	cache := &correctionCache{rollups: l.rollups.Load()}
	var through uint64
	err := cache.rollups.view(func(tx *transaction) error {
		meta, err := readRollupMeta(tx)
		through = meta.Through
		cache.onDisk = tx.table(bucketMerged).first() != nil
		return err
	})
	if err != nil {
		return err
	}
	for _, s := range l.segments {
		if s.currentMeta().Last <= through {
			continue
		}
		numbers, err := s.numbersIn(bucketCorrection)
		if err != nil {
			return err
		}
		for _, n := range numbers {
			if n <= through {
				continue
			}
			list, err := s.readRecords([]uint64{n})
			if err != nil {
				return err
			}
			r, err := Decode(list[0])
			if err != nil {
				return err
			}
			cache.add([]NumberedRecord{{Number: n, Record: r}})
		}
	}
	l.corrections.Store(cache)
	return nil
}

// applyCorrections returns a job record with all its corrections applied.
func (l *Ledger) applyCorrections(j *job.Job) (*job.Job, error) {
	a := accounting.AttemptOf(j)
	cache := l.corrections.Load()
	fields, found, onDisk := cache.lookup(a) // read the cache first: entries leave it only after they are on disk
	if onDisk {
		err := cache.rollups.view(func(tx *transaction) error {
			before, err := readMergedCorrection(tx, a)
			if err == nil && before.Through != 0 {
				fields = fields.Overlay(before.CorrectedFields)
				found = true
			}
			return err
		})
		if err != nil {
			return nil, fmt.Errorf("ledger: read corrections: %w", err)
		}
	}
	if !found {
		return j, nil
	}
	return fields.Apply(j), nil
}

// jobsWithCorrectedHints returns the sorted IDs of the jobs whose corrections can make them pass a sieve.
func (l *Ledger) jobsWithCorrectedHints() (ids []job.ID, err error) {
	cache := l.corrections.Load()
	cache.mu.RLock() // read the cache first: entries leave it only after they are on disk
	for a, fields := range cache.merged {
		if fields.AffectsHints() {
			ids = append(ids, a.ID)
		}
	}
	onDisk := cache.onDisk
	cache.mu.RUnlock()
	if onDisk {
		err = cache.rollups.view(func(tx *transaction) error {
			for key, value := range tx.table(bucketMerged).from(nil) {
				var merged mergedCorrection
				if err := wire.Decode(value, &merged); err != nil {
					return err
				}
				if merged.AffectsHints() {
					ids = append(ids, job.ID(binary.BigEndian.Uint32(key)))
				}
			}
			return nil
		})
	}
	if err != nil {
		return nil, fmt.Errorf("ledger: read corrections: %w", err)
	}
	slices.Sort(ids)
	return ids, nil
}

func readMergedCorrection(tx *transaction, a accounting.Attempt) (mergedCorrection, error) {
	var h mergedCorrection
	if v := tx.table(bucketMerged).get(attemptKey(a)); v != nil {
		return h, wire.Decode(v, &h)
	}
	return h, nil
}

// putCorrections merges corrections into the rollup file. It skips those already merged, which
// happens when the rollups are rebuilt.
func putCorrections(tx *transaction, list []NumberedRecord) error {
	for _, r := range list {
		for _, a := range r.Correction.Attempts {
			h, err := readMergedCorrection(tx, a)
			if err != nil {
				return err
			}
			if h.Through >= r.Number {
				continue
			}
			h = mergedCorrection{Through: r.Number, CorrectedFields: r.Correction.Overlay(h.CorrectedFields)}
			tx.table(bucketMerged).put(attemptKey(a), wire.Encode(nil, &h))
		}
	}
	return nil
}

// rollupAdjuster applies corrections of workload keys and TRES to a rollup batch.
type rollupAdjuster struct {
	ledger *Ledger
	batch  *rollup.Batch
	// summed holds, for each adjusted attempt, the corrections that the rollups reflect once the
	// batch is written.
	summed map[accounting.Attempt]accounting.CorrectedFields
}

// apply replaces the usage of the corrected jobs in the batch.
func (adj *rollupAdjuster) apply(ctx context.Context, c *accounting.Correction) error {
	if c.WCKey == nil && len(c.TRES) == 0 {
		return nil
	}
	relevant := accounting.CorrectedFields{WCKey: c.WCKey, TRES: c.TRES}
	wanted := map[accounting.Attempt]bool{}
	var ids []job.ID
	for _, a := range c.Attempts {
		wanted[a] = true
		ids = append(ids, a.ID)
	}
	return adj.ledger.uncorrectedJobs(ctx, ids, func(j *job.Job) error {
		a := accounting.AttemptOf(j)
		if !wanted[a] {
			return nil
		}
		old, err := adj.reflected(a)
		if err != nil {
			return err
		}
		next := relevant.Overlay(old)
		adj.batch.Replace(old.Apply(j), next.Apply(j))
		adj.summed[a] = next
		return nil
	})
}

// reflected returns the corrections of an attempt that the rollups already reflect.
func (adj *rollupAdjuster) reflected(a accounting.Attempt) (old accounting.CorrectedFields, err error) {
	if old, ok := adj.summed[a]; ok {
		return old, nil
	}
	err = adj.ledger.rollups.Load().view(func(tx *transaction) error {
		if v := tx.table(bucketSummed).get(attemptKey(a)); v != nil {
			return wire.Decode(v, &old)
		}
		return nil
	})
	return old, err
}

func (adj *rollupAdjuster) put(tx *transaction) {
	for a, fields := range adj.summed {
		tx.table(bucketSummed).put(attemptKey(a), wire.Encode(nil, &fields))
	}
}

// uncorrectedJobs calls f with the records of the given jobs as they were written.
func (l *Ledger) uncorrectedJobs(ctx context.Context, ids []job.ID, f func(*job.Job) error) error {
	numbers, err := l.findJobs(accounting.Lookup{IDs: ids})
	if err != nil {
		return err
	}
	return l.scanByNumber(ctx, numbers, func(_ uint64, b []byte) (bool, error) {
		r, err := Decode(b)
		if err == nil && r.Job != nil {
			err = f(r.Job)
		}
		return true, err
	})
}
