package schedule

import (
	"context"
	"log/slog"
	"slices"
	"sort"

	"muster/internal/panics"
	"muster/job"
	"muster/sched/feed"
	"muster/state"
)

// maxCulpritsPerUser is the number of quarantined jobs at which all pending jobs of their user are
// quarantined. Each culprit costs a panic and a search, which one user must not repeat at will.
const maxCulpritsPerUser = 3

// A quarantine holds the pending jobs that made a scheduling cycle panic. It is not replicated, so
// the next leader tries them again. The zero value is empty.
type quarantine struct {
	culprits map[job.ID]*job.Job // the record at the time of the panic
	perUser  map[uint32]int      // number of culprits by UID
}

// add quarantines j.
func (q *quarantine) add(j *job.Job) {
	if q.culprits == nil {
		q.culprits = map[job.ID]*job.Job{}
		q.perUser = map[uint32]int{}
	}
	q.culprits[j.ID] = j
	q.perUser[j.Owner.UID]++
}

// contains reports whether the scheduler must skip j.
func (q *quarantine) contains(j *job.Job) bool {
	return len(q.culprits) > 0 && (q.culprits[j.ID] != nil || q.perUser[j.Owner.UID] >= maxCulpritsPerUser)
}

// releaseChanged releases the culprits that have been updated or are no longer pending, and
// reports whether there were any.
func (q *quarantine) releaseChanged(snap *state.Snapshot) bool {
	before := len(q.culprits)
	for id, was := range q.culprits {
		if j := snap.Job(id); j == nil || j.State != job.Pending || j.Request != was.Request {
			delete(q.culprits, id)
			q.perUser[was.Owner.UID]--
		}
	}
	return len(q.culprits) < before
}

// quarantineCulprit bisects the queue, in order of job ID, for the first job with which a cycle
// panics. It finds none if the panic came from a cache or happens without any job.
func (s *Scheduler) quarantineCulprit(ctx context.Context) {
	snap := s.Core.Snapshot()
	now := s.Core.Now()
	silent := panics.NewGuard(slog.New(slog.DiscardHandler)) // the panic is already logged and counted
	panicsThrough := func(last job.ID) bool {
		p := s.newPlanner(func(j *job.Job) bool { return j.ID > last || s.quarantine.contains(j) })
		return ctx.Err() == nil && !silent.Do("probe", func() { feed.Commands(p.plan(snap, now, false), snap) })
	}
	var ids []job.ID
	for j := range snap.PendingJobs() {
		ids = append(ids, j.ID)
	}
	slices.Sort(ids)
	if len(ids) == 0 || !panicsThrough(ids[len(ids)-1]) || panicsThrough(0) {
		return
	}
	at := sort.Search(len(ids)-1, func(i int) bool { return panicsThrough(ids[i]) })
	if ctx.Err() != nil {
		return
	}
	culprit := snap.Job(ids[at])
	s.quarantine.add(culprit)
	s.Log.Error("skipping a job that makes the scheduler panic", "job", culprit.ID, "user", culprit.Owner.User)
}
