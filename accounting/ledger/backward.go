package ledger

import (
	"bytes"
	"context"
	"encoding/binary"
	"math"
	"slices"
	"time"

	"muster/accounting"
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
	// Hints may be nil. The records that it skips count toward Limit.
	Hints *accounting.Hints
}

// entry is a job record at its position.
type entry struct {
	position Position
	array    job.ID
	record   []byte // nil if it is skipped
}

// chunk holds what one transaction of a backward scan has read.
type chunk struct {
	sieve   *sieve
	entries []entry
	bytes   int
	hasMore bool
}

// add reads the record at a position, unless the chunk is full. It reports whether it did.
func (c *chunk) add(records *descender, position Position) bool {
	c.hasMore = len(c.entries) == readChunk || c.bytes >= readChunkBytes
	if c.hasMore {
		return false
	}
	record := records.getNumber(position.Number)
	if record == nil {
		records.tx.fail("an index refers to missing record %d", position.Number)
	}
	e := entry{position: position, array: arrayOf(record)}
	if !c.sieve.skips(record) {
		e.record = bytes.Clone(record)
	}
	c.entries = append(c.entries, e)
	c.bytes += len(record)
	return true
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
	sieve, err := l.newSieve(scan.Hints)
	if err != nil {
		return Position{}, err
	}
	arrays := map[job.ID]bool{}
	visit := l.jobVisitor(func(n uint64, j *job.Job) bool {
		f(n, j)
		return true
	})
	c := &chunk{}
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
		for hasMore := true; hasMore; hasMore = c.hasMore {
			if err := l.pause(ctx); err != nil {
				return Position{}, err
			}
			*c = chunk{sieve: sieve, entries: c.entries[:0]}
			if err := s.readBackward(&scan, position, c); err != nil {
				return Position{}, err
			}
			for _, e := range c.entries {
				if scan.Limit <= 0 {
					return position, nil
				}
				if arrays[e.array] && scan.MoreTasks > 0 {
					scan.MoreTasks--
				} else {
					scan.Limit--
				}
				if e.array != 0 {
					arrays[e.array] = true
				}
				position = e.position
				if e.record == nil {
					continue
				}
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

// readBackward fills c with the selected records that follow position.
func (s *segment) readBackward(scan *BackwardScan, position Position, c *chunk) error {
	if scan.Array != 0 {
		return s.readArrayBackward(scan.Array, position, c)
	}
	bucket := bucketEnd
	var prefix []byte
	if scan.User != "" {
		prefixes, err := s.userPrefixes([]string{scan.User})
		if err != nil || len(prefixes) == 0 {
			return err
		}
		if len(prefixes) == 1 { // otherwise the name has had several UIDs
			bucket = bucketUser
			prefix = prefixes[0]
		}
	}
	if scan.To != 0 && scan.To <= position.End {
		position = Position{End: scan.To}
	}
	return s.view(func(tx *transaction) error {
		records := tx.table(bucketRecord).descender()
		start := slices.Concat(prefix, uint64Key(uint64(position.End)), uint64Key(position.Number))
		for indexKey := range tx.table(bucket).before(start) {
			key, ok := bytes.CutPrefix(indexKey, prefix)
			if !ok {
				break
			}
			next := Position{End: job.Time(binary.BigEndian.Uint64(key)), Number: numberAtEnd(key)}
			if next.End < scan.From || !c.add(records, next) {
				break
			}
		}
		return nil
	})
}

// readArrayBackward is like readBackward for the records of an array. Their index lacks the end time, so
// the positions of records have the End 0.
func (s *segment) readArrayBackward(array job.ID, position Position, c *chunk) error {
	if position.End != 0 {
		position.Number++ // the position precedes the segment's records
	}
	return s.view(func(tx *transaction) error {
		records := tx.table(bucketRecord).descender()
		prefix := idKey(array)
		for key := range tx.table(bucketArray).before(slices.Concat(prefix, uint64Key(position.Number))) {
			if !bytes.HasPrefix(key, prefix) || !c.add(records, Position{Number: numberAtEnd(key)}) {
				break
			}
		}
		return nil
	})
}
