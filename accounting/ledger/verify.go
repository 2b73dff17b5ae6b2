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
	err := throttle(p.ctx, p.start)
	p.start = time.Now()
	return err
}

// Verify reads every file and checks all checksums, using at most a quarter of one CPU. It reports
// each damaged file like a query would, and returns all errors joined.
func (l *Ledger) Verify(ctx context.Context) error {
	var errs []error
	list := l.currentSegments()
	for i := len(list) - 1; i >= 0 && ctx.Err() == nil; i-- { // newest first, as queries need them
		errs = append(errs, list[i].verify(ctx))
	}
	errs = append(errs, verifyTables(newPacer(ctx), l.rollups.Load().view, rollupTables()))
	return errors.Join(errs...)
}

// verify checks a segment's structure, entries and hash chain. For a packed segment it checks the
// compressed stream; the contents were verified before they were packed.
func (s *segment) verify(ctx context.Context) error {
	if s.isPacked() {
		return s.health.observe(s.packedPath(), s.verifyPacked(ctx))
	}
	p := newPacer(ctx)
	if s.sealed.Load() {
		if err := s.withDatabase(func(db *database) error { return boltfile.Check(db.file, p.pace) }); err != nil {
			return err
		}
	}
	if err := verifyTables(p, s.view, segmentTables()); err != nil {
		return err
	}
	return s.verifyChain(p)
}

func (s *segment) verifyPacked(ctx context.Context) error {
	if _, err := readHeader(s.packedPath()); err != nil {
		return err
	}
	return decompress(s.packedPath(), &pacedDiscard{newPacer(ctx)})
}

// pacedDiscard discards what is written to it, at the rate of a pacer.
type pacedDiscard struct{ pacer *pacer }

// Write implements io.Writer.
func (w *pacedDiscard) Write(b []byte) (int, error) { return len(b), w.pacer.pace() }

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
		return s.health.observe(s.storedPath(), boltfile.Damagef("the hash of the records does not match"))
	}
	return nil
}
