package ledger

import (
	"bytes"
	"context"
	"encoding/binary"
	"slices"
	"strconv"

	"muster/accounting"
	"muster/job"
)

// bucketDayIndex, in the rollup file, lists the jobs that were pending or running at each UTC
// midnight (key: midnight, record number; value: UID, user name). It lets a query for an old day
// avoid scanning every job that ended since.
const bucketDayIndex = "across"

const daySeconds = 86400

// dayEntry is one key-value pair of the day index.
type dayEntry struct{ key, value []byte }

// dayEntries returns an index entry for each midnight between a job's arrival and its end.
func dayEntries(n uint64, r *accounting.Record) []dayEntry {
	j := r.Job
	if j == nil {
		return nil
	}
	var out []dayEntry
	for day := nextDay(j.Times.Earliest()); day <= j.Times.End.Unix(); day += daySeconds {
		out = append(out, dayEntry{append(uint64Key(uint64(day)), uint64Key(n)...), append(idKey(job.ID(j.Owner.UID)), j.Owner.User...)})
	}
	return out
}

// nextDay returns the first UTC midnight after t, in Unix seconds.
func nextDay(t job.Time) int64 { return (t.Unix()/daySeconds + 1) * daySeconds }

func putDayEntries(tx *transaction, list []dayEntry) {
	slices.SortFunc(list, func(a, b dayEntry) int { return bytes.Compare(a.key, b.key) })
	b := tx.table(bucketDayIndex)
	for _, a := range list {
		b.put(a.key, a.value)
	}
}

// JobsDuring calls f with the record number and job of every job that was pending or running in
// [from, to), until f returns false. A bound of 0 is open. f may also receive jobs outside the
// interval, so callers must filter. If users (names or UIDs) is not empty, other users' jobs may
// be skipped.
func (l *Ledger) JobsDuring(ctx context.Context, from, to job.Time, users []string, f func(uint64, *job.Job) bool) error {
	return l.scanDuring(ctx, from, to, users, l.jobVisitor(f))
}

// JobsOnNodes is like JobsDuring for jobs that ran on any of the given nodes. It skips records
// whose bytes contain none of the names, because decoding dominates the cost.
func (l *Ledger) JobsOnNodes(ctx context.Context, nodes []string, from, to job.Time, f func(uint64, *job.Job) bool) error {
	visit := l.jobVisitor(f)
	return l.scanDuring(ctx, from, to, nil, func(n uint64, record []byte) (bool, error) {
		if len(nodes) <= maxScannedNames && !slices.ContainsFunc(nodes, func(name string) bool { return bytes.Contains(record, []byte(name)) }) {
			return true, nil
		}
		return visit(n, record)
	})
}

// maxScannedNames is the number of node names above which searching a record is as slow as
// decoding it.
const maxScannedNames = 64

func (l *Ledger) scanDuring(ctx context.Context, from, to job.Time, users []string, f visitor) error {
	if to == 0 {
		return l.scanByEnd(ctx, from, 0, users, f)
	}
	last, err := l.completeLast()
	if err != nil {
		return err
	}
	day := max(nextDay(to-1), l.retention.Load().Jobs.Unix()) // earlier days have been purged from the index
	numbers, through, err := l.activeAt(day, users)
	if err != nil {
		return err
	}
	if last > through+maxRollupLag { // the index is still being built
		return l.scanByEnd(ctx, from, 0, users, f)
	}
	more := true
	visit := func(n uint64, b []byte) (bool, error) {
		var err error
		more, err = f(n, b)
		return more, err
	}
	if err := l.scanByEnd(ctx, from, job.Time(day*1000), users, visit); err != nil || !more {
		return err
	}
	if err := l.scanByNumber(ctx, numbers, visit); err != nil || !more {
		return err
	}
	return l.scanUnindexed(ctx, through+1, last, day, visit)
}

// scanUnindexed visits the records numbered first through last whose jobs ended at or after day.
func (l *Ledger) scanUnindexed(ctx context.Context, first, last uint64, day int64, f visitor) error {
	more := true
	return l.ReadEncoded(ctx, first, last, func(first uint64, records [][]byte) error {
		for i, b := range records {
			end, err := accounting.DecodeJobEnd(b)
			if err == nil && more && end.Unix() >= day {
				more, err = f(first+uint64(i), b)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// activeAt returns the numbers of the job records that were pending or running at the given
// midnight. The index covers only records up to through.
func (l *Ledger) activeAt(day int64, users []string) (numbers []uint64, through uint64, err error) {
	err = l.rollups.Load().view(func(tx *transaction) error {
		meta, err := readRollupMeta(tx)
		if err != nil || meta.Version != rollupVersion {
			return err
		}
		through = meta.Through
		prefix := uint64Key(uint64(day))
		for number, v := range tx.table(bucketDayIndex).withPrefix(prefix) {
			uid := binary.BigEndian.Uint32(v)
			name := string(v[4:])
			if len(users) == 0 || slices.Contains(users, name) || slices.Contains(users, strconv.FormatUint(uint64(uid), 10)) {
				numbers = append(numbers, binary.BigEndian.Uint64(number))
			}
		}
		return nil
	})
	return numbers, through, err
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
		more, err := s.visit(ctx, numbers[:n], f)
		if err != nil || !more {
			return err
		}
		numbers = numbers[n:]
	}
	return nil
}
