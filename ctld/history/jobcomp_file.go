package history

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"muster/accounting/jobcomp"
	"muster/accounting/ledger"
	"muster/internal/atomicfile"
	"muster/job"
)

// completionWriter appends a JSON line for each finished job to the configured job completion
// file. Every controller writes a complete file from its own ledger. Delivery is at least once: a
// controller killed between writing a line and saving its cursor writes the line again, with the
// same record number.
type completionWriter struct {
	ledger     *Ledger
	cursorPath string // file holding the number of the last record written
}

func newCompletionWriter(l *Ledger) *completionWriter {
	return &completionWriter{ledger: l, cursorPath: filepath.Join(l.cfg.Data, cursorFile)}
}

// run writes lines until ctx is done. A write error does not stop the controller; the write is
// retried when the next records arrive.
func (w *completionWriter) run(ctx context.Context) error {
	grown := w.ledger.Watch()
	defer w.ledger.Unwatch(grown)
	failing := false
	path := ""
	for {
		snap := w.ledger.cfg.Core.Snapshot()
		configured := snap.Cluster().Completion.File
		if configured == path {
			select {
			case <-ctx.Done():
				return nil
			case <-grown:
			case <-w.ledger.cfg.Core.Changed(snap): // rarely a configuration change, so rate-limit the check
				if !w.ledger.sleep(ctx, batchDelay) {
					return nil
				}
				continue
			}
		}
		if snap.Configuration().Serial == 0 {
			continue // no configuration has been applied yet
		}
		path = configured
		err := w.catchUp(ctx, path)
		switch {
		case err != nil && ctx.Err() == nil && !failing:
			w.ledger.cfg.Log.Error("failed to write job completion file; will retry", "file", path, "err", err)
		case err == nil && failing:
			w.ledger.cfg.Log.Info("resumed writing job completion file", "file", path)
		}
		failing = err != nil
	}
}

// catchUp appends all outstanding lines. If no file is configured it removes the cursor. A newly
// configured file starts with the jobs that ended after that configuration took effect.
func (w *completionWriter) catchUp(ctx context.Context, path string) error {
	if path == "" {
		if err := os.Remove(w.cursorPath); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
		return nil
	}
	last := w.ledger.Last()
	done, err := w.loadCursor()
	if errors.Is(err, os.ErrNotExist) {
		done, err = w.ledger.lastRecordBefore(ctx, w.ledger.cfg.Core.Snapshot().Configuration().At)
		if err == nil {
			err = w.saveCursor(done)
		}
	}
	if err != nil || done >= last {
		return err
	}
	return w.ledger.file.ReadEncoded(ctx, done+1, last, func(first uint64, records [][]byte) error {
		return w.append(path, first, records)
	})
}

// lookbackRecords is how many records are searched for jobs that ended since a configuration
// change. It is more than can end before the change is noticed.
const lookbackRecords = 4096

// lastRecordBefore returns the number of the record preceding the first recent record that ended
// at or after the given time.
func (l *Ledger) lastRecordBefore(ctx context.Context, at job.Time) (uint64, error) {
	last := l.Last()
	found := last
	err := l.file.ReadEncoded(ctx, last-min(last, lookbackRecords)+1, last, func(first uint64, records [][]byte) error {
		for i, b := range records {
			r, err := ledger.Decode(b)
			if err != nil {
				return fmt.Errorf("record %d: %w", first+uint64(i), err)
			}
			if n := first + uint64(i); r.End() >= at {
				found = min(found, n-1)
			}
		}
		return nil
	})
	return found, err
}

// appendCompletions appends the lines for a batch of encoded records, of which the first has the given number.
func (l *Ledger) appendCompletions(lines []byte, first uint64, records [][]byte) ([]byte, error) {
	cluster := l.cfg.Core.Snapshot().Cluster().Name
	for i, b := range records {
		number := first + uint64(i)
		r, err := ledger.Decode(b)
		if err == nil && r.Job != nil && !r.Job.Imported {
			lines, err = jobcomp.Append(lines, cluster, number, r.Job)
		}
		if err != nil {
			return nil, fmt.Errorf("record %d: %w", number, err)
		}
	}
	return lines, nil
}

// append writes the lines for a batch of records and advances the cursor.
func (w *completionWriter) append(path string, first uint64, records [][]byte) error {
	lines, err := w.ledger.appendCompletions(nil, first, records)
	if err != nil {
		return err
	}
	if len(lines) > 0 {
		// Reopen the file every time so that it can be rotated.
		f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR|os.O_APPEND, 0o640)
		if err != nil {
			return err
		}
		if endsMidLine(f) {
			lines = append([]byte("\n"), lines...)
		}
		_, err = f.Write(lines)
		if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
			return err
		}
	}
	return w.saveCursor(first + uint64(len(records)) - 1)
}

// endsMidLine reports whether the file lacks a final newline. That means the writer was killed in
// the middle of a line, which it will write again.
func endsMidLine(f *os.File) bool {
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() || info.Size() == 0 {
		return false
	}
	var last [1]byte
	_, err = f.ReadAt(last[:], info.Size()-1)
	return err == nil && last[0] != '\n'
}

func (w *completionWriter) loadCursor() (uint64, error) {
	b, err := os.ReadFile(w.cursorPath)
	if err != nil {
		return 0, err
	}
	n, err := strconv.ParseUint(strings.TrimSpace(string(b)), 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%s does not contain a record number; remove it to resume with the next job: %w", w.cursorPath, err)
	}
	return n, nil
}

// saveCursor replaces the cursor file atomically.
func (w *completionWriter) saveCursor(n uint64) error {
	return atomicfile.Save(w.cursorPath, fmt.Appendln(nil, n))
}
