package ledger

import (
	"bytes"
	"context"
	"encoding/binary"
	"math"
	"slices"

	"muster/accounting"
	"muster/job"
)

// bucketPeriod finds the job records that overlap a range of time, in the order of accounting.Scan. It groups them by the
// time from their submission to their end, so that a search of each group need only begin that long before the range.
//
// A key is the group and a sortKey. A value is the end time and the UID.
const bucketPeriod = "period"

// groupLengths holds the most seconds that a record of each group lasts. The last group is searched in full. It also takes
// imported records that begin before their submission.
var groupLengths = [...]int64{3600, 8 * 3600, 64 * 3600, 512 * 3600, 4096 * 3600, math.MaxUint32}

const lastGroup = len(groupLengths) - 1

// sortKey holds the submit time, the array ID, the task and the job ID in four bytes each, and then the record number.
type sortKey [24]byte

func (k *sortKey) submit() []byte { return k[:4] }
func (k *sortKey) array() job.ID  { return job.ID(binary.BigEndian.Uint32(k[4:])) }
func (k *sortKey) id() job.ID     { return job.ID(binary.BigEndian.Uint32(k[12:])) }
func (k *sortKey) number() uint64 { return numberAtEnd(k[:]) }

// jobKey returns the record's key in bucketJob.
func (k *sortKey) jobKey() []byte { return slices.Concat(k[12:16], k.submit(), k[16:]) }

// secondsKey encodes a time in Unix seconds.
func secondsKey(seconds int64) []byte {
	return binary.BigEndian.AppendUint32(nil, uint32(min(max(seconds, 0), math.MaxUint32)))
}

// upperKey is secondsKey for an upper bound, which is open if it is 0.
func upperKey(t job.Time) []byte {
	if t == 0 {
		return secondsKey(math.MaxUint32)
	}
	return secondsKey(t.Unix())
}

func numberAtEnd(key []byte) uint64 { return binary.BigEndian.Uint64(key[len(key)-8:]) }

// indexPeriod adds a job record to bucketPeriod and bucketJob.
func indexPeriod(tx *transaction, j *job.Job, number []byte) {
	p := j.Period(0)
	group := slices.IndexFunc(groupLengths[:], func(length int64) bool { return p.End.Unix()-p.Submit.Unix() <= length })
	if group < 0 || p.Earliest() < p.Submit {
		group = lastGroup
	}
	key := sortKey(slices.Concat(secondsKey(p.Submit.Unix()), idKey(j.Array.JobID), idKey(job.ID(j.Array.Task)), idKey(j.ID), number))
	tx.table(bucketPeriod).put(append([]byte{byte(group)}, key[:]...), append(secondsKey(p.End.Unix()), idKey(job.ID(j.Owner.UID))...))
	tx.table(bucketJob).put(key.jobKey(), nil)
}

// Scan calls f for the selected job records with numbers up to through, until f returns false. It keeps at most a few
// bits for each record, and f may block without holding up other readers or the writer.
func (l *Ledger) Scan(ctx context.Context, scan accounting.Scan, through uint64, f func(*job.Job) bool) error {
	scan.From = max(scan.From, l.retention.Load().Jobs)
	s := &scanner{ledger: l, scan: scan, through: through}
	if err := s.open(ctx); err != nil {
		return err
	}
	read := map[*segment]int{}
	for more := true; more && len(s.cursors) > 0; {
		segment, keys, err := s.nextRun(ctx)
		read[segment] += len(keys)
		if err == nil && read[segment] > warmAfter {
			err = segment.warm(ctx)
		}
		if err == nil {
			more, err = s.visit(ctx, segment, keys, f)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// scanner merges the groups of all segments.
type scanner struct {
	ledger   *Ledger
	scan     accounting.Scan
	through  uint64
	segments []*segment
	cursors  []*cursor // those with keys left, sorted by their first
}

// cursor reads one group of one segment.
type cursor struct {
	segment *segment
	sieve   *segmentSieve   // shared by the segment's cursors
	uids    map[string]bool // encoded; empty for all users
	next    []byte          // the first unread key of bucketPeriod; nil at the end
	keys    []sortKey       // read but not consumed
}

func (s *scanner) open(ctx context.Context) error {
	all, err := s.ledger.completeSegments()
	if err != nil {
		return err
	}
	sieve, err := s.ledger.newSieve(&s.scan.Hints)
	if err != nil {
		return err
	}
	s.segments = slices.DeleteFunc(slices.Clone(all), func(segment *segment) bool { return segment.endsBefore(s.scan.From) })
	for _, segment := range s.segments {
		prefixes, err := segment.userPrefixes(s.scan.Users)
		if err != nil {
			return err
		}
		if len(prefixes) == 0 && len(s.scan.Users) > 0 {
			continue
		}
		uids := map[string]bool{}
		for _, uid := range prefixes {
			uids[string(uid)] = true
		}
		inSegment := &segmentSieve{sieve: sieve}
		if len(uids) == 0 && s.scan.IDs == nil {
			inSegment.skipped = map[uint64]uint64{}
		}
		for group, length := range groupLengths {
			start := append([]byte{byte(group)}, secondsKey(s.scan.From.Unix()-length)...)
			if err := s.insert(ctx, &cursor{segment: segment, sieve: inSegment, uids: uids, next: start}); err != nil {
				return err
			}
		}
	}
	return nil
}

// insert adds a cursor to s.cursors unless it is exhausted.
func (s *scanner) insert(ctx context.Context, c *cursor) error {
	for len(c.keys) == 0 {
		if c.next == nil {
			return nil
		}
		if err := s.ledger.pause(ctx); err != nil {
			return err
		}
		if c.sieve.records > warmAfter {
			if err := c.segment.warm(ctx); err != nil {
				return err
			}
		}
		if err := s.fill(c); err != nil {
			return err
		}
	}
	at, _ := slices.BinarySearchFunc(s.cursors, c, func(a, b *cursor) int { return bytes.Compare(a.keys[0][:], b.keys[0][:]) })
	s.cursors = slices.Insert(s.cursors, at, c)
	return nil
}

// fill advances a cursor by one short transaction.
func (s *scanner) fill(c *cursor) error {
	from, to := secondsKey(s.scan.From.Unix()), upperKey(s.scan.To)
	start := c.next
	c.next = nil
	return c.segment.view(func(tx *transaction) error {
		read := 0
		records := tx.table(bucketRecord)
		maxBytes := c.sieve.bytes + readChunkBytes
		for k, v := range tx.table(bucketPeriod).from(start) {
			key, end, uid := (*sortKey)(k[1:]), v[:4], v[4:]
			if k[0] != start[0] || int(k[0]) != lastGroup && bytes.Compare(key.submit(), to) > 0 {
				break
			}
			if read++; read > maxBatchRecords || len(c.keys) == readChunk || c.sieve.bytes > maxBytes {
				c.next = bytes.Clone(k)
				break
			}
			hasUser := len(c.uids) == 0 || c.uids[string(uid)]
			hasID := s.scan.IDs == nil || s.scan.IDs[key.id()] || s.scan.IDs[key.array()]
			if hasUser && hasID && bytes.Compare(end, from) >= 0 && key.number() <= s.through && !c.sieve.skips(records, key.number()) {
				c.keys = append(c.keys, *key)
			}
		}
		return nil
	})
}

// nextRun returns the next keys, as far as they are in one segment.
func (s *scanner) nextRun(ctx context.Context) (in *segment, keys []sortKey, err error) {
	in = s.cursors[0].segment
	for err == nil && len(keys) < readChunk && len(s.cursors) > 0 && s.cursors[0].segment == in {
		c := s.cursors[0]
		s.cursors = slices.Delete(s.cursors, 0, 1)
		keys = append(keys, c.keys[0])
		c.keys = c.keys[1:]
		err = s.insert(ctx, c)
	}
	return in, keys, err
}

// visit passes f the selected records among keys, and reports whether f wants more.
func (s *scanner) visit(ctx context.Context, in *segment, keys []sortKey, f func(*job.Job) bool) (bool, error) {
	var numbers []uint64
	var jobKeys [][]byte
	for i := range keys {
		numbers = append(numbers, keys[i].number())
		if s.scan.LatestOnly {
			jobKeys = append(jobKeys, keys[i].jobKey())
		}
	}
	next, err := s.successors(jobKeys...)
	if err != nil {
		return false, err
	}
	return s.ledger.visit(ctx, in, numbers, func(number uint64, record []byte) (bool, error) {
		j, err := s.ledger.decodeJob(record)
		if j == nil || !s.scan.Selects(j) {
			return true, err
		}
		isHidden, err := s.isHidden(ctx, j, next[number])
		return err == nil && (isHidden || f(j)), err
	})
}

// successors takes keys of bucketJob, and returns by record number the key of the same job's next record.
func (s *scanner) successors(keys ...[]byte) (map[uint64][]byte, error) {
	if len(keys) == 0 {
		return nil, nil
	}
	slices.SortFunc(keys, bytes.Compare)
	next := map[uint64][]byte{}
	for _, segment := range s.segments {
		err := segment.view(func(tx *transaction) error {
			index := tx.table(bucketJob)
			var found []byte
			for _, key := range keys {
				if bytes.Compare(found, key) <= 0 { // one search serves all keys in a segment that has none of the jobs
					found = index.after(key)
				}
				if found == nil {
					break
				}
				if best := next[numberAtEnd(key)]; bytes.HasPrefix(found, key[:4]) && (best == nil || bytes.Compare(found, best) < 0) {
					next[numberAtEnd(key)] = bytes.Clone(found)
				}
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return next, nil
}

// isHidden reports whether a later record takes the place of j. key is that of its successor, or nil.
func (s *scanner) isHidden(ctx context.Context, j *job.Job, key []byte) (isHidden bool, err error) {
	for key != nil && s.scan.MayOmit(j) && bytes.Compare(key[4:8], upperKey(s.scan.To)) <= 0 {
		err := s.ledger.JobsByNumber(ctx, []uint64{numberAtEnd(key)}, func(number uint64, later *job.Job) bool {
			isHidden = number <= s.through && later.Imported == j.Imported && s.scan.Selects(later)
			return true
		})
		if isHidden || err != nil {
			return isHidden, err
		}
		next, err := s.successors(key)
		if err != nil {
			return false, err
		}
		key = next[numberAtEnd(key)]
	}
	return false, nil
}
