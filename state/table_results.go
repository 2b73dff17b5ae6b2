package state

import (
	"slices"

	"muster/internal/paged"
	"muster/job"
)

// dedupWindow is how long the result of a request is kept, in milliseconds of state time. An older
// retry is rejected, so that no request is ever applied twice.
const dedupWindow = job.Time(15 * 60 * 1000)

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
		return Result{Code: Invalid, Text: "the request ID or Idempotency-Key was already used for a different request; give each request its own", Duplicate: true}
	}
	res := a.result
	res.Duplicate = true
	return res
}

// A stored result keeps only the beginning of its lists, so that its size does not depend on the
// number of jobs that the command selected. All IDs of a submission or crontab fit.
const (
	maxStoredJobs  = 1024
	maxStoredSkips = 64
)

// storeResult records the result of a client request so that retries can be deduplicated. It
// supersedes an earlier Incomplete result, which stays in the table until it expires.
func (t *tables) storeResult(id RequestID, digest uint64, res Result) {
	if len(res.Jobs) > maxStoredJobs {
		res.Jobs = slices.Clone(res.Jobs[:maxStoredJobs])
	}
	if len(res.Skipped) > maxStoredSkips {
		res.Skipped = slices.Clone(res.Skipped[:maxStoredSkips])
	}
	n := t.work.counters.Result
	t.work.counters.Result++
	a := &resultRow{id: id, digest: digest, at: t.work.now, result: res}
	a.hash = t.hasher.hashRecord(tableResults, n, a)
	t.work.hash.add(a.hash)
	paged.Set(&t.work.results, t.epoch, n, a)
	t.resultKeys[id] = n
}

// LookupResult returns the stored result of a request that was applied at or after since, or a
// rejection if that request had a different digest. It scans the stored results linearly, newest
// first. A request that is only partly applied has no result.
func (s *Snapshot) LookupResult(id RequestID, digest uint64, since job.Time) (Result, bool) {
	for n := s.counters.Result; n > 0; n-- {
		a := s.results.Get(n - 1)
		if a == nil || a.at < since {
			break
		}
		if a.id == id {
			res := a.resultForRetry(digest)
			return res, res.Code != Incomplete
		}
	}
	return Result{}, false
}

// ResultIndex speeds up many calls of LookupResult for one request. The zero value is empty.
type ResultIndex struct {
	rows map[RequestID]*resultRow
	next uint64 // the results before this one have been seen
}

// Lookup is like s.LookupResult, but visits each stored result only once in all calls. No snapshot may be older than
// the previous one.
func (x *ResultIndex) Lookup(s *Snapshot, id RequestID, digest uint64, since job.Time) (Result, bool) {
	if x.rows == nil {
		x.rows = map[RequestID]*resultRow{}
	}
	first := s.counters.Result
	for ; first > x.next; first-- {
		if a := s.results.Get(first - 1); a == nil || a.at < since {
			break
		}
	}
	for x.next = first; x.next < s.counters.Result; x.next++ {
		a := s.results.Get(x.next)
		x.rows[a.id] = a
	}
	a := x.rows[id]
	if a == nil {
		return Result{}, false
	}
	res := a.resultForRetry(digest)
	return res, res.Code != Incomplete
}

// resultCutoff returns the time from which all results are still stored. The last outage does not count toward
// dedupWindow: clients wait for its end, and a step of state time need not show in the age that they give for a retry.
func (s *Snapshot) resultCutoff() job.Time {
	cutoff := s.now - dedupWindow
	if start, end := s.LastOutage(); cutoff < end {
		cutoff -= end - start
	}
	return cutoff
}

// expireResults drops stored results older than resultCutoff. Results are ordered by time, so it
// stops at the first one that is still valid.
func (t *tables) expireResults() {
	cutoff := t.work.resultCutoff()
	for {
		n, ok := paged.First(&t.work.results)
		if !ok {
			return
		}
		a := t.work.results.Get(n)
		if a.at >= cutoff {
			return
		}
		t.work.hash.sub(a.hash)
		if t.resultKeys[a.id] == n {
			delete(t.resultKeys, a.id)
		}
		paged.Set(&t.work.results, t.epoch, n, nil)
	}
}
