package ledger

import (
	"context"
	"errors"
	"io"
	"os"

	"muster/internal/boltfile"
)

// bbolt faults a file in one 4 KiB page at a time, which is slow when the page cache is cold, as
// after a boot. Reading the file sequentially first takes a tenth of the time.

const (
	// maxWarmBytes bounds the read-ahead. It exceeds a month of 10,000 jobs a day.
	maxWarmBytes = 512 << 20
	// warmAfter is the number of records that a scan reads from a segment before read-ahead pays off.
	warmAfter = 10_000
)

// Warm loads the newest segment into the page cache, because most queries are for recent days.
func (l *Ledger) Warm(ctx context.Context) error {
	if list := l.currentSegments(); len(list) > 0 {
		return list[len(list)-1].warm(ctx)
	}
	return nil
}

// warm reads the file sequentially, once per process.
func (s *segment) warm(ctx context.Context) error {
	if s.warmed.Swap(true) {
		return nil
	}
	f, err := os.Open(s.path())
	if errors.Is(err, os.ErrNotExist) {
		return nil // set aside in the meantime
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
