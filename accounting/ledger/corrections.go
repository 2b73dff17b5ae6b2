package ledger

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sync"

	bolt "go.etcd.io/bbolt"

	"muster/accounting"
	"muster/accounting/rollup"
	"muster/internal/wire"
	"muster/job"
)

// Corrections are records like others, and what they correct stays as it is, so that all
// replicas keep equal segments. What holds of an attempt now is kept beside the sums, up to
// the record that these have; later corrections are in memory.

const (
	bucketCorrection = "correction" // of a segment: number of each correction
	bucketHolds      = "holds"      // beside the sums; job id, SLUID, attempt: holds
	bucketSummed     = "summed"     // the same: accounting.Corrected, with what the sums have of it
)

// holds is what corrections up to a record say of an attempt.
type holds struct {
	Through uint64
	accounting.Corrected
}

// Code implements wire.Message.
func (h *holds) Code(c *wire.Coder) {
	c.Uint64(1, &h.Through)
	wire.Struct(c, 2, &h.Corrected)
}

func attemptKey(a accounting.Attempt) []byte {
	return binary.BigEndian.AppendUint32(append(id(a.ID), number(a.SLUID)...), a.Number)
}

// corrections are those that readers lay over records.
type corrections struct {
	mu     sync.RWMutex
	kept   bool // some are on disk beside the sums
	recent []Numbered
	known  accounting.Corrections // of recent
}

func (c *corrections) add(list []Numbered) {
	for _, r := range list {
		if r.Correction == nil {
			continue
		}
		c.mu.Lock()
		if c.known == nil {
			c.known = accounting.Corrections{}
		}
		c.recent = append(c.recent, r)
		c.known.Add(r.Correction)
		c.mu.Unlock()
	}
}

// rolled forgets those up to a number, which are on disk now.
func (c *corrections) rolled(through uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	old := c.recent
	if len(old) == 0 || old[0].Number > through {
		return
	}
	c.recent = nil
	c.known = accounting.Corrections{}
	c.kept = true
	for _, r := range old {
		if r.Number > through {
			c.recent = append(c.recent, r)
			c.known.Add(r.Correction)
		}
	}
}

// of is what recent ones say of an attempt.
func (c *corrections) of(a accounting.Attempt) (now accounting.Corrected, recent, kept bool) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	now, recent = c.known[a]
	return now, recent, c.kept
}

// loadCorrections finds the ones that the file of the sums lacks.
func (l *Ledger) loadCorrections() error {
	var through uint64
	err := l.rollups.View(func(tx *bolt.Tx) error {
		meta, err := readRollupMeta(tx)
		through = meta.Through
		if b := tx.Bucket([]byte(bucketHolds)); b != nil {
			k, _ := b.Cursor().First()
			l.corrections.kept = k != nil
		}
		return err
	})
	if err != nil {
		return err
	}
	for _, s := range l.segments {
		if head := s.packed.Load(); s.state().Last <= through || head != nil && !head.Corrects {
			continue
		}
		numbers, err := s.listed(bucketCorrection)
		if err != nil {
			return err
		}
		for _, n := range numbers {
			if n <= through {
				continue
			}
			list, err := s.records([]uint64{n})
			if err != nil {
				return err
			}
			r, err := Decode(list[0])
			if err != nil {
				return err
			}
			l.corrections.add([]Numbered{{Number: n, Record: r}})
		}
	}
	return nil
}

// corrected is a job's record as it is to be read.
func (l *Ledger) corrected(j *job.Job) (*job.Job, error) {
	a := accounting.AttemptOf(j)
	now, recent, kept := l.corrections.of(a) // before the file: what leaves memory is there
	if kept {
		err := l.rollups.View(func(tx *bolt.Tx) error {
			before, err := holdsOf(tx, a)
			if err == nil && before.Through != 0 {
				now = now.Over(before.Corrected)
				recent = true
			}
			return err
		})
		if err != nil {
			return nil, fmt.Errorf("ledger: corrections: %w", err)
		}
	}
	if !recent {
		return j, nil
	}
	return now.Job(j), nil
}

func holdsOf(tx *bolt.Tx, a accounting.Attempt) (holds, error) {
	var h holds
	b := tx.Bucket([]byte(bucketHolds))
	if b == nil {
		return h, nil
	}
	if v := b.Get(attemptKey(a)); v != nil {
		return h, wire.Decode(v, &h)
	}
	return h, nil
}

// putCorrections brings what holds of attempts up to date. Where the sums are made anew, it
// is further than they are.
func putCorrections(tx *bolt.Tx, list []Numbered) error {
	if len(list) == 0 {
		return nil
	}
	b, err := tx.CreateBucketIfNotExists([]byte(bucketHolds))
	if err != nil {
		return err
	}
	for _, r := range list {
		for _, a := range r.Correction.Of {
			h, err := holdsOf(tx, a)
			if err != nil {
				return err
			}
			if h.Through >= r.Number {
				continue
			}
			h = holds{Through: r.Number, Corrected: r.Correction.Over(h.Corrected)}
			if err := b.Put(attemptKey(a), wire.Encode(nil, &h)); err != nil {
				return err
			}
		}
	}
	return nil
}

// moves is what corrections of workload keys and resources change in the sums.
type moves struct {
	l      *Ledger
	batch  *rollup.Batch
	summed map[accounting.Attempt]accounting.Corrected // as which the sums have an attempt, where it is not as its record
}

// take brings what the jobs of a correction used up to date.
func (m *moves) take(c *accounting.Correction) error {
	if c.WCKey == nil && len(c.TRES) == 0 {
		return nil
	}
	counts := accounting.Corrected{WCKey: c.WCKey, TRES: c.TRES}
	wanted := map[accounting.Attempt]bool{}
	var ids []job.ID
	for _, a := range c.Of {
		wanted[a] = true
		ids = append(ids, a.ID)
	}
	return m.l.raw(ids, func(j *job.Job) error {
		a := accounting.AttemptOf(j)
		if !wanted[a] {
			return nil
		}
		was, err := m.of(a)
		if err != nil {
			return err
		}
		now := counts.Over(was)
		m.batch.Replace(was.Job(j), now.Job(j))
		m.summed[a] = now
		return nil
	})
}

// of is as what the sums have an attempt.
func (m *moves) of(a accounting.Attempt) (was accounting.Corrected, err error) {
	if was, ok := m.summed[a]; ok {
		return was, nil
	}
	err = m.l.rollups.View(func(tx *bolt.Tx) error {
		if b := tx.Bucket([]byte(bucketSummed)); b != nil {
			if v := b.Get(attemptKey(a)); v != nil {
				return wire.Decode(v, &was)
			}
		}
		return nil
	})
	return was, err
}

func (m *moves) put(tx *bolt.Tx) error {
	if len(m.summed) == 0 {
		return nil
	}
	b, err := tx.CreateBucketIfNotExists([]byte(bucketSummed))
	for a, now := range m.summed {
		err = errors.Join(err, b.Put(attemptKey(a), wire.Encode(nil, &now)))
	}
	return err
}

// raw calls f with the records of some jobs as they were written.
func (l *Ledger) raw(ids []job.ID, f func(*job.Job) error) error {
	for _, s := range l.snapshot() {
		if !s.mayHave(ids) {
			continue
		}
		numbers, err := s.numbers(ids)
		if err != nil {
			return err
		}
		list, err := s.records(numbers)
		if err != nil {
			return err
		}
		for _, b := range list {
			r, err := Decode(b)
			if err == nil && r.Job != nil {
				err = f(r.Job)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}
