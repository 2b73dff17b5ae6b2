package ledger

import (
	"bytes"
	"context"
	"encoding/binary"
	"slices"
	"strconv"

	bolt "go.etcd.io/bbolt"

	"muster/accounting"
	"muster/job"
)

// bucketAcross, beside the sums, lists for each start of a day (UTC) the jobs that had come and not ended:
// start, number: uid, user name. With it the jobs of a day long ago are found without a look
// at all that ended since.
const bucketAcross = "across"

const daySeconds = 86400

// across is what a record adds to the list.
type across struct{ key, value []byte }

// acrossOf are the starts of days between a job's coming and its end.
func acrossOf(n uint64, r *accounting.Record) []across {
	j := r.Job
	if j == nil {
		return nil
	}
	var out []across
	for day := nextDay(j.Times.Came()); day <= j.Times.End.Unix(); day += daySeconds {
		out = append(out, across{append(number(uint64(day)), number(n)...), append(id(job.ID(j.Owner.UID)), j.Owner.User...)})
	}
	return out
}

// nextDay is the first start of a day after a moment, in seconds.
func nextDay(t job.Time) int64 { return (t.Unix()/daySeconds + 1) * daySeconds }

func putAcross(tx *bolt.Tx, list []across) error {
	slices.SortFunc(list, func(a, b across) int { return bytes.Compare(a.key, b.key) })
	b := tx.Bucket([]byte(bucketAcross))
	for _, a := range list {
		if err := b.Put(a.key, a.value); err != nil {
			return err
		}
	}
	return nil
}

// During calls f for each record of a job that was there, waiting or running, in [from, to),
// where 0 is open, and for some others, with the record's number; f returns false to stop it.
// If users are given, by name or uid, records of others may be left out.
func (l *Ledger) During(ctx context.Context, from, to job.Time, users []string, f func(uint64, *job.Job) bool) error {
	return l.during(ctx, from, to, users, l.whole(f))
}

// On is During for jobs that were on one of some nodes. Records that do not name one are not decoded,
// which takes most of the time.
func (l *Ledger) On(ctx context.Context, nodes []string, from, to job.Time, f func(uint64, *job.Job) bool) error {
	take := l.whole(f)
	return l.during(ctx, from, to, nil, func(n uint64, record []byte) (bool, error) {
		if len(nodes) <= mostNames && !slices.ContainsFunc(nodes, func(name string) bool { return bytes.Contains(record, []byte(name)) }) {
			return true, nil
		}
		return take(n, record)
	})
}

// mostNames is how many names are looked for in a record: to look for more takes as long as to decode it.
const mostNames = 64

func (l *Ledger) during(ctx context.Context, from, to job.Time, users []string, f taker) error {
	if to == 0 {
		return l.ended(ctx, from, 0, users, f)
	}
	last := l.Last()
	day := max(nextDay(to-1), l.kept.Load().Jobs.Unix()) // the lists of days before that are deleted
	numbers, through, err := l.across(day, users)
	if err != nil {
		return err
	}
	if last > through+rollLag { // the list is being made
		return l.ended(ctx, from, 0, users, f)
	}
	more := true
	take := func(n uint64, b []byte) (bool, error) {
		var err error
		more, err = f(n, b)
		return more, err
	}
	if err := l.ended(ctx, from, job.Time(day*1000), users, take); err != nil || !more {
		return err
	}
	if err := l.numbered(ctx, numbers, take); err != nil || !more {
		return err
	}
	return l.tail(ctx, through+1, last, day, take)
}

// tail gives those records of a stretch whose jobs ended on a day or later.
func (l *Ledger) tail(ctx context.Context, first, last uint64, day int64, f taker) error {
	more := true
	return l.Encoded(ctx, first, last, func(first uint64, records [][]byte) error {
		for i, b := range records {
			end, err := accounting.JobEnd(b)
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

// across lists the records of jobs that were there at the start of a day, from the first
// ones up to the number through.
func (l *Ledger) across(day int64, users []string) (numbers []uint64, through uint64, err error) {
	err = l.rollups.View(func(tx *bolt.Tx) error {
		meta, err := readRollupMeta(tx)
		if err != nil || meta.Version != rollupVersion {
			return err
		}
		through = meta.Through
		prefix := number(uint64(day))
		c := tx.Bucket([]byte(bucketAcross)).Cursor()
		for k, v := c.Seek(prefix); bytes.HasPrefix(k, prefix); k, v = c.Next() {
			uid := binary.BigEndian.Uint32(v)
			name := string(v[4:])
			if len(users) == 0 || slices.Contains(users, name) || slices.Contains(users, strconv.FormatUint(uint64(uid), 10)) {
				numbers = append(numbers, binary.BigEndian.Uint64(k[len(prefix):]))
			}
		}
		return nil
	})
	return numbers, through, err
}

// Numbered calls f for the jobs of some records, given in ascending order, until it returns false.
func (l *Ledger) Numbered(ctx context.Context, numbers []uint64, f func(uint64, *job.Job) bool) error {
	return l.numbered(ctx, numbers, l.whole(f))
}

func (l *Ledger) numbered(ctx context.Context, numbers []uint64, f taker) error {
	for _, s := range l.snapshot() {
		n, _ := slices.BinarySearch(numbers, s.state().Last+1)
		more, err := s.give(ctx, numbers[:n], f)
		if err != nil || !more {
			return err
		}
		numbers = numbers[n:]
	}
	return nil
}
