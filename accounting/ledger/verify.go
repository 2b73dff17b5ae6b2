package ledger

import (
	"bytes"
	"context"
	"errors"
	"time"

	"muster/internal/boltfile"
)

// pacer limits a loop to a quarter of one CPU.
type pacer struct {
	ctx   context.Context
	start time.Time // of the current stretch of work
}

func newPacer(ctx context.Context) *pacer { return &pacer{ctx: ctx, start: time.Now()} }

// pace sleeps if the loop has worked for a while. It fails once the context is done.
func (p *pacer) pace() error {
	const stretch = 10 * time.Millisecond
	if time.Since(p.start) < stretch {
		return p.ctx.Err()
	}
	select {
	case <-p.ctx.Done():
	case <-time.After(3 * time.Since(p.start)):
	}
	p.start = time.Now()
	return p.ctx.Err()
}

// Verify reads every file and checks all checksums, using at most a quarter of one CPU. It reports
// each damaged file like a query would, and returns all errors joined.
func (l *Ledger) Verify(ctx context.Context) error {
	var errs []error
	list := l.currentSegments()
	for i := len(list) - 1; i >= 0 && ctx.Err() == nil; i-- { // newest first, as queries need them
		errs = append(errs, list[i].verify(ctx))
	}
	errs = append(errs, l.rollups.Load().checkPages(), verifyTables(newPacer(ctx), l.rollups.Load().view, rollupTables()))
	return errors.Join(errs...)
}

// verify checks a segment's structure, entries and hash chain.
func (s *segment) verify(ctx context.Context) error {
	p := newPacer(ctx)
	if err := s.checkPages(p); err != nil {
		return err
	}
	if err := verifyTables(p, s.view, segmentTables()); err != nil {
		return err
	}
	return s.verifyChain(p)
}

// checkPages checks the structure of a segment's file, which reads take on trust.
func (s *segment) checkPages(p *pacer) error {
	return s.withDatabase(func(db *database) error {
		if s.sealed.Load() {
			return boltfile.Check(db.file, p.pace)
		}
		return db.checkPages()
	})
}

func (r *rollupDB) checkPages() error {
	return r.withDatabase((*database).checkPages)
}

// verifyTables reads every entry of the tables, in short transactions.
func verifyTables(p *pacer, view func(func(*transaction) error) error, tables []string) error {
	for _, name := range tables {
		for next := []byte(headKey); next != nil; {
			if err := p.pace(); err != nil {
				return err
			}
			err := view(func(tx *transaction) error {
				next = skipEntries(tx.table(name), next, maxBatchRecords)
				return nil
			})
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// skipEntries reads n entries from start on and returns the next key, or nil at the end.
func skipEntries(t *table, start []byte, n int) []byte {
	for key := range t.from(start) {
		if n == 0 {
			return bytes.Clone(key)
		}
		n--
	}
	return nil
}

// verifyChain recomputes the hash chain over the records and compares it with the metadata.
func (s *segment) verifyChain(p *pacer) error {
	meta := s.currentMeta()
	var hash [32]byte
	for n := meta.Before + 1; n <= meta.Last; {
		if err := p.pace(); err != nil {
			return err
		}
		records, err := s.readBatch(n, meta.Last)
		if err != nil {
			return err
		}
		for _, b := range records {
			hash = chainHash(hash, uint64Key(n), b)
			n++
		}
	}
	isPurgedSince := s.currentMeta().Retention != meta.Retention
	if hash != meta.Hash && !isPurgedSince {
		return s.health.observe(s.path(), boltfile.Damagef("the hash of the records does not match"))
	}
	return nil
}
