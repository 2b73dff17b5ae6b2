package ledger

import (
	"context"
	"errors"
	"io"
	"os"

	"muster/internal/boltfile"
	"muster/job"
)

// bbolt faults a file in one 4 KiB page at a time, which is slow when the page cache is cold, as
// after a boot. Reading the file sequentially first takes a tenth of the time.

const (
	// maxWarmBytes bounds the read-ahead. It exceeds a month of 10,000 jobs a day.
	maxWarmBytes = 512 << 20
	// minWarmSpan is the shortest query range, in milliseconds, for which read-ahead pays off.
	minWarmSpan = 4 * daySeconds * 1000
)

// Warm loads the newest segment into the page cache, because most queries are for recent days.
func (l *Ledger) Warm(ctx context.Context) error {
	if list := l.currentSegments(); len(list) > 0 {
		return list[len(list)-1].warm(ctx)
	}
	return nil
}

// warmFor warms the segment before a scan of [from, to), unless the range is short. A to of 0 is
// open.
func (s *segment) warmFor(ctx context.Context, from, to job.Time) error {
	if to != 0 && to-from < minWarmSpan {
		return nil
	}
	return s.warm(ctx)
}

// warm reads the file sequentially, once per process. Packed segments are skipped because their
// unpacked copy was just written.
func (s *segment) warm(ctx context.Context) error {
	if s.isPacked() || s.warmed.Swap(true) {
		return nil
	}
	f, err := os.Open(s.path())
	if errors.Is(err, os.ErrNotExist) {
		return nil // packed in the meantime
	}
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	b := make([]byte, 1<<20)
	for at := max(0, info.Size()-maxWarmBytes); err == nil && ctx.Err() == nil; at += int64(len(b)) {
		_, err = f.ReadAt(b, at)
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return s.health.observe(s.path(), boltfile.Damagef("%v", err))
	}
	return nil
}
