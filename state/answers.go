package state

import (
	"muster/internal/wire"
	"muster/job"
)

// storeResult records the result of a client request so that retries can be deduplicated.
func (m *Machine) storeResult(id RequestID, res Result) {
	n := m.work.counters.Answer
	m.work.counters.Answer++
	a := &resultRow{id: id, at: m.work.now, result: res}
	a.hash = m.hasher.hashRecord(tableResults, n, a)
	m.work.hash.add(a.hash)
	m.work.results.Set(m.epoch, n, a)
	m.resultKeys[id] = n
}

// LookupResult returns the stored result of a request that was applied at or after since. It scans
// the stored results linearly, newest first.
func (s *Snapshot) Answered(id RequestID, since job.Time) (Result, bool) {
	for n := s.counters.Answer; n > 0; n-- {
		a := s.results.Get(n - 1)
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
func (m *Machine) expireResults() {
	for {
		n, ok := m.work.results.First()
		if !ok {
			return
		}
		a := m.work.results.Get(n)
		if a.at >= m.work.now-dedupWindow {
			return
		}
		m.work.hash.sub(a.hash)
		delete(m.resultKeys, a.id)
		m.work.results.Set(m.epoch, n, nil)
	}
}

// Code implements wire.Message.
func (a *resultRow) Code(c *wire.Coder) {
	c.Fixed(1, a.id[:])
	wire.Int(c, 2, &a.at)
	wire.Uint(c, 3, &a.result.Code)
	c.String(4, &a.result.Text)
	wire.Ints(c, 5, &a.result.Jobs)
	skipped := make([]skipCodec, len(a.result.Skipped))
	for i, s := range a.result.Skipped {
		skipped[i] = skipCodec{s}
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
type skipCodec struct{ skip Skip }

// Code implements wire.Message.
func (s *skipCodec) Code(c *wire.Coder) {
	wire.Uint(c, 1, &s.skip.Job)
	wire.Uint(c, 2, &s.skip.Code)
	c.String(3, &s.skip.Text)
}
