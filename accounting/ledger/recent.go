package ledger

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"muster/job"
)

// recentSegments is how many of the newest segments RecentJobs searches. Two cover at least the
// last month.
const recentSegments = 2

// RecentJobs calls f for a user's job records of this month and the previous one, the last to end
// first, until f returns false. The cost depends on the number of records visited, not on the size
// of the ledger. f must not block or use the ledger.
func (l *Ledger) RecentJobs(ctx context.Context, uid uint32, f func(*job.Job) bool) error {
	segments, err := l.completeSegments()
	if err != nil {
		return err
	}
	visit := l.jobVisitor(func(_ uint64, j *job.Job) bool { return f(j) })
	for _, s := range slices.Backward(segments[max(0, len(segments)-recentSegments):]) {
		if err := ctx.Err(); err != nil {
			return fmt.Errorf("ledger: read canceled: %w", err)
		}
		more, err := s.visitUserBackward(uid, l.retention.Load().Jobs, visit)
		if err != nil || !more {
			return err
		}
	}
	return nil
}

// visitUserBackward passes f the user's records that ended at or after since, the last to end
// first, and reports whether f wants more.
func (s *segment) visitUserBackward(uid uint32, since job.Time, f visitor) (more bool, err error) {
	prefix := idKey(job.ID(uid))
	more = true
	err = s.view(func(tx *transaction) error {
		index := tx.table(bucketUser)
		key := slices.Concat(prefix, uint64Key(math.MaxUint64))
		for more {
			_, previous, _ := index.locate(key)
			key = previous.key
			rest, ok := bytes.CutPrefix(key, prefix)
			if !ok || job.Time(binary.BigEndian.Uint64(rest)) < since {
				return nil
			}
			number := binary.BigEndian.Uint64(rest[8:])
			record := tx.table(bucketRecord).get(rest[8:])
			if record == nil {
				tx.fail("an index refers to missing record %d", number)
				return nil
			}
			var err error
			more, err = f(number, bytes.Clone(record))
			if err != nil {
				return err
			}
		}
		return nil
	})
	return more, err
}
