package ledger

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"time"

	"muster/job"
)

// Position is a place in the order of JobsBackward. The zero value is the beginning. Positions are valid
// on every replica.
type Position struct {
	End    job.Time
	Number uint64 // of a record in the same segment
}

// BackwardScan selects the records of JobsBackward.
type BackwardScan struct {
	From, To job.Time // the jobs ended in [From, To); a bound of 0 is open
	User     string   // a name or UID; if set, other users' jobs may be skipped
	After    Position
	Limit    int // the number of records to read at most, apart from MoreTasks
	// MoreTasks is the number of records that do not count toward Limit if the scan has already met their
	// array.
	MoreTasks int
	Array     job.ID // if set, only this array's records are read, in the reverse order of their numbers
}

// JobsBackward calls f with the number and job of the selected records, month by month from the newest,
// and within a month the last to end first. It returns the position at which to continue, which is zero
// if no records are left.
func (l *Ledger) JobsBackward(ctx context.Context, scan BackwardScan, f func(uint64, *job.Job)) (Position, error) {
	segments, err := l.completeSegments()
	if err != nil {
		return Position{}, err
	}
	scan.From = max(scan.From, l.retention.Load().Jobs)
	arrays := map[job.ID]bool{}
	visit := l.jobVisitor(func(n uint64, j *job.Job) bool {
		if arrays[j.Array.JobID] && scan.MoreTasks > 0 {
			scan.MoreTasks--
			scan.Limit++
		}
		arrays[j.Array.JobID] = j.Array.JobID != 0
		f(n, j)
		return true
	})
	for _, s := range slices.Backward(segments) {
		meta := s.currentMeta()
		isDone := scan.After.Number != 0 && scan.After.Number <= meta.Before
		if isDone || meta.Last == meta.Before || s.endsBefore(scan.From) {
			continue
		}
		position := Position{End: s.monthEnd(), Number: meta.Last}
		if scan.After.Number != 0 && scan.After.Number <= meta.Last {
			position = scan.After
		}
		for hasMore := true; hasMore; {
			if err := ctx.Err(); err != nil {
				return Position{}, fmt.Errorf("ledger: read canceled: %w", err)
			}
			var entries []entry
			entries, hasMore, err = s.readBackward(&scan, position)
			if err != nil {
				return Position{}, err
			}
			for _, e := range entries {
				if scan.Limit <= 0 {
					return position, nil
				}
				scan.Limit--
				position = Position{End: job.Time(binary.BigEndian.Uint64(e.key)), Number: binary.BigEndian.Uint64(e.key[8:])}
				if _, err := visit(position.Number, e.record); err != nil {
					return Position{}, err
				}
			}
		}
	}
	return Position{}, nil
}

// monthEnd returns a time after the end of all jobs in the segment.
func (s *segment) monthEnd() job.Time {
	next, err := time.Parse(monthFormat, addMonths(s.month, 1))
	if err != nil {
		return math.MaxInt64
	}
	return job.Time(next.UnixMilli())
}

// readBackward returns the next chunk of the selected records that follow position.
func (s *segment) readBackward(scan *BackwardScan, position Position) (entries []entry, hasMore bool, err error) {
	if scan.Array != 0 {
		return s.readArrayBackward(scan.Array, position)
	}
	bucket := bucketEnd
	var prefix []byte
	if scan.User != "" {
		prefixes, err := s.userPrefixes([]string{scan.User})
		if err != nil || len(prefixes) == 0 {
			return nil, false, err
		}
		if len(prefixes) == 1 { // otherwise the name has had several UIDs
			bucket = bucketUser
			prefix = prefixes[0]
		}
	}
	if scan.To != 0 && scan.To <= position.End {
		position = Position{End: scan.To}
	}
	err = s.view(func(tx *transaction) error {
		index := tx.table(bucket)
		records := tx.table(bucketRecord)
		start := slices.Concat(prefix, uint64Key(uint64(position.End)), uint64Key(position.Number))
		size := 0
		for indexKey := range index.before(start) {
			key, ok := bytes.CutPrefix(indexKey, prefix)
			if !ok || job.Time(binary.BigEndian.Uint64(key)) < scan.From {
				break
			}
			hasMore = len(entries) == readChunk || size >= readChunkBytes
			if hasMore {
				break
			}
			record := records.get(key[8:])
			if record == nil {
				tx.fail("an index refers to missing record %d", binary.BigEndian.Uint64(key[8:]))
			}
			entries = append(entries, entry{bytes.Clone(key), bytes.Clone(record)})
			size += len(record)
		}
		return nil
	})
	return entries, hasMore, err
}

// readArrayBackward is like readBackward for the records of an array. Their index lacks the end time, so
// the positions of records have the End 0.
func (s *segment) readArrayBackward(array job.ID, position Position) (entries []entry, hasMore bool, err error) {
	if position.End != 0 {
		position.Number++ // the position precedes the segment's records
	}
	err = s.view(func(tx *transaction) error {
		prefix := idKey(array)
		size := 0
		for indexKey := range tx.table(bucketArray).before(slices.Concat(prefix, uint64Key(position.Number))) {
			number, ok := bytes.CutPrefix(indexKey, prefix)
			hasMore = ok && (len(entries) == readChunk || size >= readChunkBytes)
			if !ok || hasMore {
				break
			}
			record := tx.table(bucketRecord).get(number)
			if record == nil {
				tx.fail("an index refers to missing record %d", binary.BigEndian.Uint64(number))
			}
			entries = append(entries, entry{slices.Concat(uint64Key(0), number), bytes.Clone(record)})
			size += len(record)
		}
		return nil
	})
	return entries, hasMore, err
}
