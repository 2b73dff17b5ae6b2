package ledger

import (
	"context"
	"encoding/binary"
	"slices"

	"muster/accounting"
	"muster/job"
)

// Audits calls f for each audit record in [from, to), oldest first, with its record number, until
// f returns false. A bound of 0 is open.
func (l *Ledger) Audits(ctx context.Context, from, to job.Time, f func(number uint64, a *accounting.Audit) bool) error {
	from = max(from, l.retention.Load().Events)
	return l.scanIndex(ctx, bucketAudit, from, to, func(number uint64, r *accounting.Record) bool { return f(number, r.Audit) })
}

// Transitions is like Audits for the records that hold health transitions.
func (l *Ledger) Transitions(ctx context.Context, from, to job.Time, f func(number uint64, r *accounting.Record) bool) error {
	return l.scanIndex(ctx, bucketHealth, max(from, l.retention.Load().Events), to, f)
}

// Incidents is like Audits for the records that hold incidents, which are retained as long as jobs.
func (l *Ledger) Incidents(ctx context.Context, from, to job.Time, f func(number uint64, r *accounting.Record) bool) error {
	return l.scanIndex(ctx, bucketIncident, max(from, l.retention.Load().Jobs), to, f)
}

// scanIndex calls f for each record in [from, to) that an index bucket lists.
func (l *Ledger) scanIndex(ctx context.Context, bucket string, from, to job.Time, f func(number uint64, r *accounting.Record) bool) error {
	segments, err := l.completeSegments()
	if err != nil {
		return err
	}
	for _, s := range segments {
		if s.endsBefore(from) {
			continue
		}
		numbers, err := s.numbersIn(bucket)
		if err != nil {
			return err
		}
		for part := range slices.Chunk(numbers, readChunk) {
			if err := l.pause(ctx); err != nil {
				return err
			}
			records, err := s.readRecords(part)
			if err != nil {
				return err
			}
			for i, b := range records {
				r, err := Decode(b)
				if err != nil {
					return err
				}
				if inRange(r.End(), from, to) && !f(part[i], &r) {
					return nil
				}
			}
		}
	}
	return nil
}

// inRange reports whether t is in [from, to). A to of 0 means no upper bound.
func inRange(t, from, to job.Time) bool { return t >= from && (to == 0 || t < to) }

// numbersIn returns the record numbers listed in one of the segment's index buckets.
func (s *segment) numbersIn(bucket string) ([]uint64, error) {
	var out []uint64
	err := s.view(func(tx *transaction) error {
		for k := range tx.table(bucket).from(nil) {
			out = append(out, binary.BigEndian.Uint64(k))
		}
		return nil
	})
	return out, err
}
