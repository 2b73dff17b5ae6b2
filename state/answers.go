package state

import (
	"muster/internal/wire"
	"muster/job"
)

// storeResult records the result of a client request so that retries can be deduplicated.
func (m *Machine) remember(id RequestID, res Result) {
	n := m.work.counters.Answer
	m.work.counters.Answer++
	a := &answer{id: id, at: m.work.now, result: res}
	a.sum = m.sum.of(tableAnswers, n, a)
	m.work.hash.add(a.sum)
	m.work.answers.Set(m.epoch, n, a)
	m.answered[id] = n
}

// LookupResult returns the stored result of a request that was applied at or after since. It scans
// the stored results linearly, newest first.
func (r *Snapshot) Answered(id RequestID, since job.Time) (Result, bool) {
	for n := r.counters.Answer; n > 0; n-- {
		a := r.answers.Get(n - 1)
		if a == nil || a.at < since {
			break
		}
		if a.id == id {
			return a.result, true
		}
	}
	return Result{}, false
}

// expireResults drops stored results older than dedupWindow. Results are ordered by time, so it
// stops at the first one that is still valid.
func (m *Machine) forget() {
	for {
		n, ok := m.work.answers.First()
		if !ok {
			return
		}
		a := m.work.answers.Get(n)
		if a.at >= m.work.now-requestMemory {
			return
		}
		m.work.hash.sub(a.sum)
		delete(m.answered, a.id)
		m.work.answers.Set(m.epoch, n, nil)
	}
}

// Code implements wire.Message.
func (a *answer) Code(c *wire.Coder) {
	c.Fixed(1, a.id[:])
	wire.Int(c, 2, &a.at)
	wire.Uint(c, 3, &a.result.Code)
	c.String(4, &a.result.Text)
	wire.Ints(c, 5, &a.result.Jobs)
	skipped := make([]skipCode, len(a.result.Skipped))
	for i, s := range a.result.Skipped {
		skipped[i] = skipCode{s}
	}
	wire.Slice(c, 6, &skipped)
	if c.Decoding() && len(skipped) > 0 {
		a.result.Skipped = make([]Skip, len(skipped))
		for i, s := range skipped {
			a.result.Skipped[i] = s.skip
		}
	}
	wire.Uint(c, 7, &a.result.Step)
}

// skipCodec wraps Skip for wire encoding. Skip cannot have a Code method because it has a field of
// that name.
type skipCode struct{ skip Skip }

// Code implements wire.Message.
func (s *skipCode) Code(c *wire.Coder) {
	wire.Uint(c, 1, &s.skip.Job)
	wire.Uint(c, 2, &s.skip.Code)
	c.String(3, &s.skip.Text)
}
