package ledger

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strconv"

	"muster/job"
)

// readChunk is the number of records read per transaction. Keeping a transaction open while a slow
// client consumes records would block the writer.
const readChunk = 256

// readChunkBytes ends a transaction early if its records are large.
const readChunkBytes = 4 << 20

// Jobs calls f for each job record that ended in [from, to), in order of end time, until f returns
// false. A bound of 0 is open. If users (names or UIDs) is not empty, other users' jobs may be
// skipped.
//
// If ids is not empty, Jobs instead visits the records with those job or array IDs, whatever their
// end time, in the order they were recorded. A requeued job has one record per attempt.
func (l *Ledger) Jobs(ctx context.Context, from, to job.Time, ids []job.ID, users []string, f func(*job.Job) bool) error {
	if len(ids) > 0 {
		return l.scanByID(ctx, ids, f)
	}
	return l.scanByEnd(ctx, from, to, users, l.jobVisitor(func(_ uint64, j *job.Job) bool { return f(j) }))
}

// JobIDs returns the job ID of each record that has one of the given SLUIDs.
func (l *Ledger) JobIDs(ctx context.Context, sluids []uint64) ([]job.ID, error) {
	segments, err := l.completeSegments()
	if err != nil {
		return nil, err
	}
	var ids []job.ID
	for _, s := range segments {
		if err := ctx.Err(); err != nil {
			return nil, fmt.Errorf("ledger: read canceled: %w", err)
		}
		if !s.mayContainSLUID(sluids) {
			continue
		}
		err := s.view(func(tx *transaction) error {
			index := tx.table(bucketSLUID)
			for _, sluid := range sluids {
				if id := index.get(uint64Key(sluid)); id != nil {
					ids = append(ids, job.ID(binary.BigEndian.Uint32(id)))
				}
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return ids, nil
}

// visitor receives an encoded record and reports whether to continue.
type visitor func(number uint64, record []byte) (more bool, err error)

// jobVisitor adapts f to a visitor that decodes each record and applies retention and corrections.
func (l *Ledger) jobVisitor(f func(uint64, *job.Job) bool) visitor {
	retention := *l.retention.Load()
	return func(n uint64, b []byte) (bool, error) {
		r, err := Decode(b)
		if err != nil {
			return false, err
		}
		r = retention.Reduce(&r)
		if r.Job == nil {
			return true, nil
		}
		j, err := l.applyCorrections(r.Job)
		return err == nil && f(n, j), err
	}
}

// scanByEnd visits the job records that ended in [from, to), in order of end time.
func (l *Ledger) scanByEnd(ctx context.Context, from, to job.Time, users []string, f visitor) error {
	from = max(from, l.retention.Load().Jobs)
	segments, err := l.completeSegments()
	if err != nil {
		return err
	}
	var cursors []*cursor
	for _, s := range segments {
		if s.canSkip(from, to) {
			continue
		}
		prefixes := [][]byte{nil}
		if len(users) > 0 {
			prefixes, err = s.userPrefixes(users)
		} else {
			err = s.warmFor(ctx, from, to)
		}
		if err != nil {
			return err
		}
		for _, p := range prefixes {
			cursors = append(cursors, &cursor{segment: s, prefix: p, next: uint64Key(uint64(max(from, 0))), to: to})
		}
	}
	for {
		var first *cursor
		for _, c := range cursors {
			if err := c.fill(ctx); err != nil {
				return err
			}
			if len(c.buffered) > 0 && (first == nil || bytes.Compare(c.buffered[0].key, first.buffered[0].key) < 0) {
				first = c
			}
		}
		if first == nil {
			return nil
		}
		e := first.buffered[0]
		first.buffered = first.buffered[1:]
		if more, err := f(binary.BigEndian.Uint64(e.key[8:]), e.record); err != nil || !more {
			return err
		}
	}
}

// Limits on one batch of ReadEncoded. A batch always holds at least one record.
const (
	maxBatchRecords = 4096
	maxBatchBytes   = 1 << 20
)

// ReadEncoded calls f with consecutive batches of the encoded records numbered from to through, as
// far as they exist. first is the number of the batch's first record. An error from f stops the
// iteration and is returned. It fails with ErrIncomplete when it reaches a record that is damaged
// or has not been restored yet.
func (l *Ledger) ReadEncoded(ctx context.Context, from, through uint64, f func(first uint64, records [][]byte) error) error {
	from = max(from, 1)
	l.mu.RLock()
	segments := slices.Clip(l.segments)
	through = min(through, max(l.last, l.highWater))
	l.mu.RUnlock()
	for _, s := range segments {
		meta := s.currentMeta()
		for last := min(through, meta.Last); meta.Before < from && from <= last; {
			if err := ctx.Err(); err != nil {
				return fmt.Errorf("ledger: read canceled: %w", err)
			}
			records, err := s.readBatch(from, last)
			if err != nil {
				return err
			}
			if err := f(from, records); err != nil {
				return err
			}
			from += uint64(len(records))
		}
	}
	if from <= through {
		return fmt.Errorf("%w: record %d has not been restored yet", ErrIncomplete, from)
	}
	return nil
}

// readBatch returns at least one encoded record, starting at number from.
func (s *segment) readBatch(from, last uint64) ([][]byte, error) {
	var out [][]byte
	size := 0
	err := s.view(func(tx *transaction) error {
		n := from
		for k, v := range tx.table(bucketRecord).from(uint64Key(from)) {
			if !bytes.Equal(k, uint64Key(n)) {
				break
			}
			size += len(v)
			if len(out) > 0 && (size > maxBatchBytes || len(out) == maxBatchRecords) {
				return nil
			}
			out = append(out, bytes.Clone(v))
			if n == last {
				return nil
			}
			n++
		}
		tx.fail("record %d is missing", n)
		return nil
	})
	return out, err
}

// entry is an encoded record with its key in the end time index.
type entry struct{ key, record []byte }

// cursor iterates over a segment's job records by end time, one chunk at a time.
type cursor struct {
	segment  *segment
	prefix   []byte // UID; nil for all users
	next     []byte // first unread key; nil at the end
	to       job.Time
	buffered []entry // read but not yet consumed
	size     int     // bytes that the last fill read
}

// fill reads the next chunk if the current one is exhausted.
func (c *cursor) fill(ctx context.Context) error {
	if len(c.buffered) > 0 || c.next == nil {
		return nil
	}
	c.size = 0
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("ledger: read canceled: %w", err)
	}
	return c.segment.view(func(tx *transaction) error {
		records := tx.table(bucketRecord)
		bucket := bucketEnd
		if c.prefix != nil {
			bucket = bucketUser
		}
		start := slices.Concat(c.prefix, c.next)
		c.next = nil
		for key := range tx.table(bucket).from(start) {
			k, ok := bytes.CutPrefix(key, c.prefix)
			if !ok {
				return nil
			}
			if c.to != 0 && job.Time(binary.BigEndian.Uint64(k)) >= c.to {
				return nil
			}
			if len(c.buffered) == readChunk || c.size >= readChunkBytes {
				c.next = bytes.Clone(k)
				return nil
			}
			record := records.get(k[8:])
			if record == nil {
				tx.fail("an index refers to missing record %d", binary.BigEndian.Uint64(k[8:]))
			}
			c.buffered = append(c.buffered, entry{bytes.Clone(k), bytes.Clone(record)})
			c.size += len(record)
		}
		return nil
	})
}

// scanByID visits the records with the given job or array IDs, segment by segment.
func (l *Ledger) scanByID(ctx context.Context, ids []job.ID, f func(*job.Job) bool) error {
	visit := l.jobVisitor(func(_ uint64, j *job.Job) bool { return f(j) })
	segments, err := l.completeSegments()
	if err != nil {
		return err
	}
	for _, s := range segments {
		if !s.mayContain(ids) {
			continue
		}
		numbers, err := s.findJobs(ids)
		if err != nil {
			return err
		}
		if more, err := s.visit(ctx, numbers, visit); err != nil || !more {
			return err
		}
	}
	return nil
}

// visit passes the records with the given numbers to f and reports whether f wants more.
func (s *segment) visit(ctx context.Context, numbers []uint64, f visitor) (more bool, err error) {
	for len(numbers) > 0 {
		part := numbers[:min(len(numbers), readChunk)]
		if err := ctx.Err(); err != nil {
			return false, fmt.Errorf("ledger: read canceled: %w", err)
		}
		records, err := s.readLeadingRecords(part, readChunkBytes)
		if err != nil {
			return false, err
		}
		numbers = numbers[len(records):]
		for i, b := range records {
			if more, err := f(part[i], b); err != nil || !more {
				return false, err
			}
		}
	}
	return true, nil
}

// userPrefixes resolves user names or UIDs to key prefixes in the user index.
func (s *segment) userPrefixes(users []string) ([][]byte, error) {
	var out [][]byte
	err := s.view(func(tx *transaction) error {
		index := tx.table(bucketName)
		for _, u := range users {
			if n, err := strconv.ParseUint(u, 10, 32); err == nil {
				out = append(out, idKey(job.ID(n)))
			}
			prefix := append([]byte(u), 0)
			for rest := range index.withPrefix(prefix) {
				out = append(out, bytes.Clone(rest))
			}
		}
		return nil
	})
	slices.SortFunc(out, bytes.Compare)
	return slices.CompactFunc(out, bytes.Equal), err
}

// findJobs returns the sorted, distinct record numbers for the given job or array IDs.
func (s *segment) findJobs(ids []job.ID) ([]uint64, error) {
	var found []uint64
	err := s.view(func(tx *transaction) error {
		for _, bucket := range []string{bucketJob, bucketArray} {
			index := tx.table(bucket)
			for _, want := range ids {
				prefix := idKey(want)
				for rest := range index.withPrefix(prefix) {
					found = append(found, binary.BigEndian.Uint64(rest))
				}
			}
		}
		return nil
	})
	slices.Sort(found)
	return slices.Compact(found), err
}

// readRecords returns the encoded records with the given numbers.
func (s *segment) readRecords(numbers []uint64) ([][]byte, error) {
	return s.readLeadingRecords(numbers, math.MaxInt)
}

// readLeadingRecords is like readRecords but stops once it has read maxBytes.
func (s *segment) readLeadingRecords(numbers []uint64, maxBytes int) ([][]byte, error) {
	size := 0
	var out [][]byte
	err := s.view(func(tx *transaction) error {
		b := tx.table(bucketRecord)
		for _, n := range numbers {
			record := b.get(uint64Key(n))
			if record == nil {
				tx.fail("an index refers to missing record %d", n)
			}
			out = append(out, bytes.Clone(record))
			size += len(record)
			if size >= maxBytes {
				break
			}
		}
		return nil
	})
	return out, err
}
