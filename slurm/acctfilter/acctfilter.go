// Package acctfilter selects accounting records for sacct and the REST API. It sets the default time
// window of a query, and applies the conditions for which the job history has no index.
package acctfilter

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/api"
	"muster/internal/timezone"
	"muster/job"
	"muster/slurm"
	"muster/slurm/format"
)

// Filter holds the conditions that are applied to the response of api.MethodAccounting. The comments
// name the options of sacct(1).
type Filter struct {
	Constraints        []string // --constraints: the job requested any of these
	Reasons            []string // --reason: the job's last pending reason is any of these
	Flags              []string // --flags, in lower case: the job has any of these scheduling flags
	Associations       []string // --associations: the job was charged to any of these IDs
	MinLimit, MaxLimit job.Minutes
	HasMinLimit        bool
	HasMaxLimit        bool
	Truncate           bool         // --truncate: clip times to the time window
	WholeHet           job.TriState // --whole-hetjob: whether one component selects all
	WindowEnd          job.Time     // set by SetWindow; 0 for an open window

	windowStart job.Time
	jobs        []api.JobRef
}

// SetWindow completes the time window of q with the defaults of sacct(1). hasStart and hasEnd report
// whether the user gave q.From and q.To. It returns the exclusive end of the window.
func (f *Filter) SetWindow(q *api.AcctQuery, hasStart, hasEnd bool, now time.Time) job.Time {
	second := job.NewTime(now.Truncate(time.Second))
	switch {
	case hasStart:
	case len(q.Filter.Jobs) > 0:
		q.From = 0 // job IDs without a start time select the jobs' whole history
	case q.ByState:
		q.From = second // states without a start time select the current state
	default:
		q.From = job.NewTime(timezone.Date(now.Year(), now.Month(), now.Day(), 0, 0, 0, 0, now.Location()))
	}
	if !hasEnd && q.ByState && q.From != 0 {
		q.To = q.From // states without an end time select the state at the start time
	}
	f.windowStart = q.From
	f.WindowEnd = q.To
	end := cmp.Or(q.To, second)
	if end == q.From || end == second { // the end is exclusive, except in these two cases
		end = end.Add(time.Second)
	}
	if q.To != 0 {
		q.To = end
	}
	return end
}

// matchesFlags reports whether a job has one of the flags given with --flags.
func (f *Filter) matchesFlags(r *api.JobRecord) bool {
	jobFlags := strings.Split(strings.ToLower(format.AcctFlags(r)), ",")
	if len(f.Flags) == 1 && f.Flags[0] == "none" {
		return jobFlags[0] == ""
	}
	return slices.ContainsFunc(f.Flags, func(flag string) bool { return slices.Contains(jobFlags, flag) })
}

// Matches reports whether a job passes the filter. --timelimit-min without --timelimit-max selects
// exactly that limit.
func (f *Filter) Matches(r *api.JobRecord) bool {
	hasLimitRange := f.HasMinLimit && f.HasMaxLimit
	limit := r.Times.Limit
	switch {
	case len(f.Associations) > 0 && !slices.Contains(f.Associations, strconv.FormatInt(slurm.AssociationID(r.Account, r.Owner.User, ""), 10)):
		return false
	case f.Flags != nil && !f.matchesFlags(r):
		return false
	case f.HasMinLimit && !f.HasMaxLimit && limit != f.MinLimit:
		return false
	case hasLimitRange && (limit < f.MinLimit || limit > f.MaxLimit):
		return false
	case f.Constraints != nil && (r.Request == nil || !slices.Contains(f.Constraints, r.Request.Placement.Constraint)):
		return false
	case f.Reasons != nil && !slices.ContainsFunc(f.Reasons, func(w string) bool { return strings.EqualFold(w, format.AcctReason(r)) }):
		return false
	}
	onlyNamedComponents := f.WholeHet == job.No && r.Het.Leader != 0 && len(f.jobs) > 0
	return !onlyNamedComponents || slices.ContainsFunc(f.jobs, func(ref api.JobRef) bool {
		if ref.HasHet {
			return ref.ID == r.Het.Leader && ref.Offset == r.Het.Offset
		}
		return ref.ID == r.ID || ref.SLUID != 0 && MatchesJob(&ref, r)
	})
}

// SetJobs records the jobs given with --jobs. With --whole-hetjob=yes it changes refs in place to
// select all components.
func (f *Filter) SetJobs(refs []api.JobRef) {
	for i := range refs {
		if f.WholeHet == job.Yes {
			refs[i].HasHet, refs[i].Offset = false, 0
		}
	}
	f.jobs = refs
}

// clipToWindow implements --truncate. It clips the times of a job and its steps, and drops the steps outside the window.
func (f *Filter) clipToWindow(r *api.JobRecord, now job.Time) {
	if !f.Truncate {
		return
	}
	r.Steps = slices.DeleteFunc(format.Steps(r), func(s job.Step) bool {
		return s.ID != job.BatchStep && (s.End != 0 && s.End < f.windowStart || f.WindowEnd != 0 && s.Start.Unix() > f.WindowEnd.Unix())
	})
	for i := range r.Steps {
		s := &r.Steps[i]
		_, suspended := f.clip(&s.Start, &s.End, format.StepSeconds(r, s, now), now)
		s.Suspended = job.Time(suspended * 1000)
	}
	p := r.Period
	p.Elapsed, p.Suspended = f.clip(&p.Start, &p.End, p.Elapsed, now)
}

// clip moves the start and the end, which is now if it is 0, into the window. It takes the seconds of run time between
// them, and returns what is left. Suspensions have no times, so they count in proportion.
func (f *Filter) clip(start, end *job.Time, elapsed int64, now job.Time) (ran, suspended int64) {
	length := func() int64 { return max(0, cmp.Or(*end, now).Unix()-start.Unix()) }
	whole := length()
	*end = min(cmp.Or(*end, now), cmp.Or(f.WindowEnd, math.MaxInt64))
	if *start == 0 || whole == 0 {
		return 0, 0
	}
	*start = max(*start, f.windowStart)
	suspended = max(0, whole-elapsed) * length() / whole
	return length() - suspended, suspended
}

// Apply removes the jobs that do not match from list and clips the times of the rest.
func (f *Filter) Apply(list *api.JobList) {
	list.Jobs = slices.DeleteFunc(list.Jobs, func(r api.JobRecord) bool { return !f.Matches(&r) })
	for i := range list.Jobs {
		f.clipToWindow(&list.Jobs[i], list.Now)
	}
}

// MatchesJob reports whether a job reference refers to r.
func MatchesJob(ref *api.JobRef, r *api.JobRecord) bool {
	switch {
	case ref.SLUID != 0:
		return r.SLUID == ref.SLUID || r.ResizedSLUID == ref.SLUID
	case ref.HasTask:
		return r.Array.JobID == ref.ID && r.Array.Task == ref.Task && r.Array.Pending == ""
	case ref.HasHet:
		return r.Het.Leader == ref.ID && r.Het.Offset == ref.Offset
	}
	return r.ID == ref.ID || r.Array.JobID == ref.ID || r.Het.Leader == ref.ID
}
