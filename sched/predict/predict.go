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

	"muster/job"
	"muster/sched"
	"muster/sched/view"
)

// maxSteps bounds the scheduler's work for one likely start to that of a normal cycle.
const maxSteps = 2_000_000

// MaxAhead is the most jobs that may be ahead of a job in the queue for it to have a likely start.
// All of them have to be planned, and their errors add up.
const MaxAhead = 1000

// LikelyStart returns when the pending job id is likely to start, or 0 if that cannot be predicted,
// for example because the job is held. latest is the job's planned start, or 0 if it has none; the
// result is never later. The view is not modified.
func LikelyStart(v *view.View, history History, now job.Time, id job.ID, latest job.Time) job.Time {
	predicted := *v
	predicted.Promises = nil // they were planned with time limits
	shortenRunning(&predicted, history, now)
	shortenPending(&predicted, history, id)
	forecast := sched.ForecastStart(&predicted, now, sched.Budget{Steps: maxSteps}, id)
	if forecast == nil || len(forecast.Holds) > 0 {
		return 0
	}
	if latest == 0 {
		return forecast.Start
	}
	return min(forecast.Start, latest)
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

// shortenPending replaces the pending jobs in v with copies that occupy their nodes for their
// predicted run times. Job id keeps its time limit, because the scheduler will start it only where
// the whole limit fits.
func shortenPending(v *view.View, history History, id job.ID) {
	classes := shortClasses{view: v, history: history, cache: map[classKey]*view.Class{}}
	v.Pending = slices.Clone(v.Pending)
	for i := range v.Pending {
		p := &v.Pending[i]
		isTarget := p.Job.ID == id || slices.ContainsFunc(p.Components, func(part view.PendingJob) bool { return part.Job.ID == id })
		if isTarget {
			continue
		}
		p.Class = classes.shorten(p.Class, p.Job.Owner.UID)
		p.ClassNumber = uint32(p.Class.Number)
		p.Components = slices.Clone(p.Components)
		for k := range p.Components {
			p.Components[k].Class = classes.shorten(p.Components[k].Class, p.Job.Owner.UID)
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

// shorten returns the class that stands in for the given one in a user's jobs.
func (s *shortClasses) shorten(class *view.Class, uid uint32) *view.Class {
	key := classKey{class, uid}
	if short := s.cache[key]; short != nil {
		return short
	}
	short := class
	limit := timeLimit(s.view, class.Request)
	if predicted := s.history.predictMinutes(uid, limit); predicted < limit {
		request := *class.Request
		request.Timing.Limit = predicted
		request.Timing.MinLimit = min(request.Timing.MinLimit, predicted)
		short = view.NewClass(&request)
	}
	s.cache[key] = short
	return short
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
