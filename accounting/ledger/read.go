package ledger

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strconv"

	"muster/accounting"
	"muster/job"
)

// readChunk is the number of records read per transaction. Keeping a transaction open while a slow
// client consumes records would block the writer.
const readChunk = 256

// readChunkBytes ends a transaction early if its records are large.
const readChunkBytes = 4 << 20

// Jobs calls f for the selected job records in the order of their numbers, until f returns false.
func (l *Ledger) Jobs(ctx context.Context, lookup accounting.Lookup, f func(*job.Job) bool) error {
	numbers, err := l.findJobs(lookup)
	if err != nil {
		return err
	}
	return l.JobsByNumber(ctx, numbers, func(_ uint64, j *job.Job) bool { return f(j) })
}

// JobsByNumber calls f for the jobs with the given record numbers, which must be ascending, until
// f returns false.
func (l *Ledger) JobsByNumber(ctx context.Context, numbers []uint64, f func(uint64, *job.Job) bool) error {
	return l.scanByNumber(ctx, numbers, l.jobVisitor(f))
}

func (l *Ledger) scanByNumber(ctx context.Context, numbers []uint64, f visitor) error {
	segments, err := l.completeSegments()
	if err != nil {
		return err
	}
	for _, s := range segments {
		n, _ := slices.BinarySearch(numbers, s.currentMeta().Last+1)
		more, err := l.visit(ctx, s, numbers[:n], f)
		if err != nil || !more {
			return err
		}
		numbers = numbers[n:]
	}
	return nil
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

// jobVisitor adapts f to a visitor.
func (l *Ledger) jobVisitor(f func(uint64, *job.Job) bool) visitor {
	return func(n uint64, b []byte) (bool, error) {
		j, err := l.decodeJob(b)
		return err == nil && (j == nil || f(n, j)), err
	}
}

// decodeJob decodes a job record and applies retention and corrections. It returns nil for a purged one.
func (l *Ledger) decodeJob(record []byte) (*job.Job, error) {
	r, err := Decode(record)
	if err != nil {
		return nil, err
	}
	if r = l.retention.Load().Reduce(&r); r.Job == nil {
		return nil, nil
	}
	return l.applyCorrections(r.Job)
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

// pause separates two transactions of a search. It fails if ctx is done.
func (l *Ledger) pause(ctx context.Context) error {
	if l.OnPause != nil {
		l.OnPause(ctx)
	}
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("ledger: read canceled: %w", err)
	}
	return nil
}

// visit passes the records with the given numbers to f and reports whether f wants more.
func (l *Ledger) visit(ctx context.Context, s *segment, numbers []uint64, f visitor) (more bool, err error) {
	for len(numbers) > 0 {
		part := numbers[:min(len(numbers), readChunk)]
		if err := l.pause(ctx); err != nil {
			return false, err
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

// findJobs returns the sorted, distinct numbers of the selected records.
func (l *Ledger) findJobs(lookup accounting.Lookup) ([]uint64, error) {
	segments, err := l.completeSegments()
	if err != nil {
		return nil, err
	}
	var found []uint64
	counts := make([]int, len(lookup.IDs))
	search := func(tx *transaction) error {
		jobs, arrays := tx.table(bucketJob), tx.table(bucketArray)
		for i, id := range lookup.IDs {
			first := slices.Concat(idKey(id), secondsKey(lookup.From.Unix()))
			for key := range jobs.before(slices.Concat(idKey(id), upperKey(lookup.To), uint64Key(math.MaxUint64))) {
				if bytes.Compare(key, first) < 0 || lookup.Latest > 0 && counts[i] == lookup.Latest {
					break
				}
				counts[i]++
				found = append(found, numberAtEnd(key))
			}
			for number := range arrays.withPrefix(idKey(id)) {
				found = append(found, numberAtEnd(number))
			}
		}
		return nil
	}
	for _, s := range slices.Backward(segments) {
		if err := s.view(search); err != nil {
			return nil, err
		}
	}
	slices.Sort(found)
	return slices.Compact(found), nil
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
