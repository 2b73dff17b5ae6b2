// Package predict estimates when a pending job is likely to start.
//
// The scheduler plans with time limits, and most jobs end well before theirs. This package replaces
// the limits in a view with predicted run times and asks the scheduler for a forecast. Predictions
// never influence a scheduling decision.
//
// A job is predicted to run for the mean run time of its user's last two jobs, and at most for its
// time limit (Tsafrir, Etsion and Feitelson, "Backfilling using system-generated predictions rather
// than user runtime estimates", IEEE TPDS 2007). A job that has outlived that prediction is
// expected to run for as long again as it already has (Harchol-Balter and Downey, "Exploiting
// process lifetime distributions for dynamic load balancing", ACM TOCS 1997). The jobs of a user
// without history run until their time limit, or forever if they have none.
package predict

import (
	"cmp"
	"slices"
	"strings"

	"muster/job"
	"muster/sched"
	"muster/sched/probe"
	"muster/sched/view"
)

// maxSteps bounds the scheduler's work for one forecast to that of a normal cycle.
const maxSteps = 2_000_000

// MaxAhead is the most jobs that may be ahead of a job in the queue for it to have a likely start.
// All of them have to be planned, and their errors add up.
const MaxAhead = 1000

// LikelyWait returns how much longer the pending job id is likely to wait, in round numbers. The range
// is unknown if that cannot be predicted, for example because the job is held. It may end after the
// job's planned start. The view is not modified. cache may be that of the job's explanation, or new.
func LikelyWait(cache *probe.Cache, v *view.View, history History, now job.Time, id job.ID) job.WaitRange {
	byHistory := startByHistory(cache, v, history, now, id)
	if byHistory == 0 {
		return job.WaitRange{}
	}
	byLimits := cmp.Or(forecastStart(cache, v, now, id), byHistory) // a job ahead may have no time limit
	return waitRange(max(0, notBefore(v, id)-now), byHistory-now, byLimits-now)
}

// notBefore returns the begin time of a pending job or the start of its advance reservation, or 0.
func notBefore(v *view.View, id job.ID) job.Time {
	j := v.Pending[slices.IndexFunc(v.Pending, func(p view.PendingJob) bool { return includes(p, id) })].Job
	var starts []job.Time
	for _, r := range v.Reservations {
		if r.ConfinesJobs() && slices.Contains(strings.Split(j.Request.Reservation, ","), r.Name) {
			starts = append(starts, r.Start)
		}
	}
	if len(starts) == 0 {
		return j.NotBefore()
	}
	return max(j.NotBefore(), slices.Min(starts))
}

// includes reports whether id is a pending job or one of its components.
func includes(p view.PendingJob, id job.ID) bool {
	return p.Summary.ID == id || slices.ContainsFunc(p.Components, func(c view.PendingJob) bool { return c.Summary.ID == id })
}

// startByHistory returns when a job starts if all jobs ahead run as long as predicted, or 0.
func startByHistory(cache *probe.Cache, v *view.View, history History, now job.Time, id job.ID) job.Time {
	ahead, found := jobsAhead(cache, v, now, id)
	if !found {
		return 0
	}
	predicted := *v
	predicted.Promises = nil // they were planned with time limits
	shortenRunning(&predicted, history, now)
	shortenPending(&predicted, history, ahead)
	return forecastStart(cache, &predicted, now, id)
}

func forecastStart(cache *probe.Cache, v *view.View, now job.Time, id job.ID) job.Time {
	forecast := cache.ForecastStart(v, now, sched.Budget{Steps: maxSteps}, id)
	if forecast == nil || len(forecast.Holds) > 0 {
		return 0
	}
	return forecast.Start
}

// jobsAhead returns the indexes in v.Pending of the jobs that precede job id in the queue. It returns
// false if the job is not in the queue or has more than MaxAhead jobs ahead of it.
func jobsAhead(cache *probe.Cache, v *view.View, now job.Time, id job.ID) ([]int32, bool) {
	var ahead []int32
	for _, e := range cache.Queue(v, now) {
		p := v.Pending[e.Index]
		if includes(p, id) {
			return ahead, true
		}
		if e.Repeated && slices.Contains(ahead, e.Index) {
			continue
		}
		if len(ahead) == MaxAhead {
			break
		}
		ahead = append(ahead, e.Index)
	}
	return nil, false
}

// shortenRunning replaces the allocations in v with copies that last until their predicted ends.
func shortenRunning(v *view.View, history History, now job.Time) {
	jobs := map[job.ID]*job.Job{}
	v.Nodes = slices.Clone(v.Nodes)
	for i := range v.Nodes {
		node := &v.Nodes[i]
		node.Version = 0
		node.Allocs = slices.Clone(node.Allocs)
		for k := range node.Allocs {
			alloc := &node.Allocs[k]
			alloc.Until = history.predictEnd(alloc.Record, now, alloc.Until)
			if len(alloc.Record.Alloc.Licenses) > 0 {
				jobs[alloc.Job] = alloc.Record
			}
		}
		slices.SortStableFunc(node.Allocs, func(a, b view.NodeAlloc) int { return cmp.Compare(a.Until, b.Until) })
	}
	v.LicenseAllocs = slices.Clone(v.LicenseAllocs)
	for i := range v.LicenseAllocs {
		alloc := &v.LicenseAllocs[i]
		if j := jobs[alloc.Job]; j != nil {
			alloc.Until = history.predictEnd(j, now, alloc.Until)
		}
	}
}

// shortenPending replaces the pending jobs at the given indexes with copies that occupy their nodes
// for their predicted run times.
//
// Only the jobs ahead are shortened. The job in question will start only where its whole time limit
// fits, and a shorter limit could move a job from behind it to the front of the queue.
func shortenPending(v *view.View, history History, ahead []int32) {
	classes := shortClasses{view: v, history: history, cache: map[classKey]*view.Class{}}
	v.Pending = slices.Clone(v.Pending)
	for _, i := range ahead {
		p := &v.Pending[i]
		classes.shorten(p)
		p.Components = slices.Clone(p.Components)
		for k := range p.Components {
			classes.shorten(&p.Components[k])
		}
	}
}

// shortClasses derives classes with predicted run times as their time limits.
type shortClasses struct {
	view    *view.View
	history History
	cache   map[classKey]*view.Class
}

type classKey struct {
	class *view.Class
	uid   uint32
}

// shorten gives a pending job the class that stands in for its own.
func (s *shortClasses) shorten(p *view.PendingJob) {
	key := classKey{p.Class, p.Job.Owner.UID}
	if s.cache[key] == nil {
		s.cache[key] = s.derive(key.class, key.uid)
	}
	p.Class = s.cache[key]
	p.ClassNumber = uint32(p.Class.Number)
}

func (s *shortClasses) derive(class *view.Class, uid uint32) *view.Class {
	limit := timeLimit(s.view, class.Request)
	predicted := s.history.predictMinutes(uid, limit)
	if predicted == limit {
		return class
	}
	request := *class.Request
	request.Timing.Limit = predicted
	request.Timing.MinLimit = min(request.Timing.MinLimit, predicted)
	return view.NewClass(&request)
}

// timeLimit returns the shortest time limit that a request gets in any of its partitions.
func timeLimit(v *view.View, r *job.Request) job.Minutes {
	limit := job.Unlimited
	for _, p := range v.Partitions {
		if slices.Contains(r.Partitions, p.Name) {
			limit = min(limit, p.TimeLimitFor(r))
		}
	}
	return limit
}
