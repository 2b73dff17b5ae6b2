package state

import "muster/job"

// resultRow is the stored result of a client request, kept for deduplication.
type resultRow struct {
	id     RequestID
	digest uint64 // see Envelope.Digest
	at     job.Time
	result Result
	hash   Hash
}

// resultForRetry returns the answer to a request that repeats the row's ID and has the given digest.
func (a *resultRow) resultForRetry(digest uint64) Result {
	if digest != a.digest {
		return Result{Code: Invalid, Text: "the request ID was already used for a different request; send each new request with a new ID", Duplicate: true}
	}
	res := a.result
	res.Duplicate = true
	return res
}

// storeResult records the result of a client request so that retries can be deduplicated.
func (m *Machine) storeResult(id RequestID, digest uint64, res Result) {
	n := m.work.counters.Result
	m.work.counters.Result++
	a := &resultRow{id: id, digest: digest, at: m.work.now, result: res}
	a.hash = m.hasher.hashRecord(tableResults, n, a)
	m.work.hash.add(a.hash)
	m.work.results.Set(m.epoch, n, a)
	m.resultKeys[id] = n
}

// LookupResult returns the stored result of a request that was applied at or after since, or a
// rejection if that request had a different digest. It scans the stored results linearly, newest
// first.
func (s *Snapshot) LookupResult(id RequestID, digest uint64, since job.Time) (Result, bool) {
	for n := s.counters.Result; n > 0; n-- {
		a := s.results.Get(n - 1)
		if a == nil || a.at < since {
			break
		}
		if a.id == id {
			return a.resultForRetry(digest), true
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
