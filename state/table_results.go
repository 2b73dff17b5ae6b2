package state

import "muster/job"

// resultRow is the stored result of a client request, kept for deduplication.
type resultRow struct {
	id     RequestID
	at     job.Time
	result Result
	hash   Hash
}

// storeResult records the result of a client request so that retries can be deduplicated.
func (m *Machine) storeResult(id RequestID, res Result) {
	n := m.work.counters.Result
	m.work.counters.Result++
	a := &resultRow{id: id, at: m.work.now, result: res}
	a.hash = m.hasher.hashRecord(tableResults, n, a)
	m.work.hash.add(a.hash)
	m.work.results.Set(m.epoch, n, a)
	m.resultKeys[id] = n
}

// LookupResult returns the stored result of a request that was applied at or after since. It scans
// the stored results linearly, newest first.
func (s *Snapshot) LookupResult(id RequestID, since job.Time) (Result, bool) {
	for n := s.counters.Result; n > 0; n-- {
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
// stops at the first one that is still valid. The last outage does not count, because a step of
// state time need not show in the age that a client gives for its retry.
func (m *Machine) expireResults() {
	cutoff := m.work.now - dedupWindow
	if start, end := m.work.LastOutage(); cutoff < end {
		cutoff -= end - start
	}
	for {
		n, ok := m.work.results.First()
		if !ok {
			return
		}
		a := m.work.results.Get(n)
		if a.at >= cutoff {
			return
		}
		m.work.hash.sub(a.hash)
		delete(m.resultKeys, a.id)
		m.work.results.Set(m.epoch, n, nil)
	}
}
