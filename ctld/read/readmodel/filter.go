package readmodel

import (
	"iter"
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/ctld/service"
	"muster/internal/setof"
	"muster/job"
	"muster/state"
)

// Filter selects the jobs that match a query. It holds the query's lists as sets, so that the cost
// of matching a job does not depend on their length. An empty set matches every job.
type Filter struct {
	q             *api.JobQuery
	uids          map[uint32]bool
	users         map[string]bool
	names         map[string]bool
	nodes         map[string]bool
	accounts      map[string]bool
	qos           map[string]bool
	partitions    map[string]bool
	reservations  map[string]bool
	licenses      map[string]bool
	jobs          map[api.JobRef]bool // canonical references
	visibility    service.Visibility
	IncludeHidden bool // include array tasks that listings normally hide
}

// NewFilter returns a filter for q that also enforces the caller's visibility.
func NewFilter(q *api.JobQuery, vis service.Visibility) *Filter {
	f := &Filter{
		q: q, visibility: vis, users: setof.List(q.Users), names: setof.List(q.Names), nodes: setof.List(q.Nodes), accounts: setof.List(q.Accounts), qos: setof.List(q.QOS),
		partitions: setof.List(q.Partitions), reservations: setof.List(q.Reservations), licenses: setof.List(q.Licenses), jobs: map[api.JobRef]bool{},
	}
	for _, ref := range q.Jobs {
		f.jobs[CanonicalRef(ref)] = true
	}
	for _, u := range q.Users {
		if n, err := strconv.ParseUint(u, 10, 32); err == nil {
			if f.uids == nil {
				f.uids = map[uint32]bool{}
			}
			f.uids[uint32(n)] = true
		}
	}
	return f
}

// CanonicalRef clears the fields of ref that do not affect which jobs it names.
func CanonicalRef(ref api.JobRef) api.JobRef {
	switch {
	case ref.SLUID != 0:
		return api.JobRef{SLUID: ref.SLUID}
	case ref.HasTask:
		return api.JobRef{ID: ref.ID, HasTask: true, Task: ref.Task}
	case ref.HasHet:
		return api.JobRef{ID: ref.ID, HasHet: true, Offset: ref.Offset}
	}
	return api.JobRef{ID: ref.ID}
}

// IsReferenced reports whether a job is among those named in the query. It is true if the query
// names none. A SLUID names one accounting record or, with allSizes, also those of later resizes.
func (f *Filter) IsReferenced(j *job.Job, allSizes bool) bool {
	if len(f.jobs) == 0 {
		return true
	}
	if f.jobs[api.JobRef{SLUID: j.RecordSLUID()}] || allSizes && f.jobs[api.JobRef{SLUID: j.SLUID}] {
		return true
	}
	asWhole := f.jobs[api.JobRef{ID: j.ID}] || f.jobs[api.JobRef{ID: j.Array.JobID}] || f.jobs[api.JobRef{ID: j.Het.Leader}]
	asTask := j.Array.Pending == nil && f.jobs[api.JobRef{ID: j.Array.JobID, HasTask: true, Task: j.Array.Task}]
	return asWhole || asTask || f.jobs[api.JobRef{ID: j.Het.Leader, HasHet: true, Offset: j.Het.Offset}]
}

// Match reports whether a job passes all filters except the state filter.
func (f *Filter) Match(j *job.Job) bool {
	q := f.q
	switch {
	case !f.visibility.CanSeeJob(j), j.IsUnlistedTask() && !f.IncludeHidden:
		return false
	case len(q.Users) > 0 && (f.uids[j.Owner.UID] && !f.visibility.IsOfFormerUser(j) || f.users[j.Owner.User]) == q.NotUser:
		return false
	case !setof.EmptyOrContains(f.names, j.Request.Name):
		return false
	case !setof.EmptyOrContains(f.accounts, j.Account):
		return false
	case !setof.EmptyOrContains(f.qos, j.QOS):
		return false
	case len(q.Partitions) > 0 && !f.inPartition(j):
		return false
	case !setof.EmptyOrContains(f.reservations, jobReservation(j)):
		return false
	case len(q.Licenses) > 0 && !usesLicense(j, f.licenses):
		return false
	}
	return len(f.nodes) == 0 || f.onNode(j)
}

// CandidatesAsRun yields the jobs of snap that may pass Match in the view of job.Job.AsRun, in ascending ID order.
func (f *Filter) CandidatesAsRun(snap *state.Snapshot) iter.Seq[*job.Job] {
	scope := f.scope()
	scope.Names = nil // a job may have been renamed since it ran
	return f.visibility.Candidates(snap, scope)
}

// CandidatesInState yields the jobs of snap that may pass Match and InState, in ascending ID order.
func (f *Filter) CandidatesInState(snap *state.Snapshot) iter.Seq[*job.Job] {
	scope := f.scope()
	// A pending job may have flags, but is never completing.
	wantsPending := f.q.AnyState || f.q.States&(1<<job.Pending) != 0 || f.q.Flags&^job.Completing != 0
	scope.NotPending = scope.NotPending || !wantsPending
	return f.visibility.Candidates(snap, scope)
}

// OnlyUsers returns the names or UIDs of the only users whose jobs can pass Match, or nil if any user's can.
func (f *Filter) OnlyUsers() []string {
	if uid, ok := f.visibility.OnlyUID(); ok {
		return []string{strconv.FormatUint(uint64(uid), 10)}
	}
	return f.scope().Users
}

func (f *Filter) scope() state.JobScope {
	scope := state.JobScope{Names: f.q.Names, NotPending: len(f.nodes) > 0}
	if !f.q.NotUser {
		scope.Users = f.q.Users
	}
	return scope
}

// InState reports whether the job is in one of the requested states.
func (f *Filter) InState(j *job.Job) bool {
	j = j.AsPending()
	if f.q.FlagsMaskState && j.Flags&job.DisplayFlags != 0 {
		return j.Flags&f.q.Flags != 0
	}
	return f.q.AnyState || f.q.States>>j.State&1 != 0 || j.Flags&f.q.Flags != 0
}

func (f *Filter) inPartition(j *job.Job) bool {
	if j.Alloc != nil && j.State != job.Pending && (!j.IsRequeuing() || j.Attempt.Record != nil) {
		return f.partitions[j.Alloc.Partition]
	}
	for _, p := range j.Request.Partitions {
		if f.partitions[p] {
			return true
		}
	}
	return false
}

func (f *Filter) onNode(j *job.Job) bool {
	if j.Alloc == nil || j.State == job.Pending {
		return false
	}
	for i := range j.Alloc.Nodes {
		if f.nodes[j.Alloc.Nodes[i].Name] {
			return true
		}
	}
	return false
}

// usesLicense reports whether a job holds or requests any of the named licenses.
func usesLicense(j *job.Job, names map[string]bool) bool {
	if j.Alloc == nil || j.State == job.Pending {
		return slices.ContainsFunc(strings.FieldsFunc(j.Request.Licenses, func(r rune) bool { return r == ',' || r == '|' }), func(item string) bool {
			name, _, _ := strings.Cut(item, ":")
			return names[name]
		})
	}
	return slices.ContainsFunc(j.Alloc.Licenses, func(l job.License) bool { return names[l.Name] })
}

// jobReservation returns the reservation that a job runs in or, if it has not started, requests.
func jobReservation(j *job.Job) string {
	if j.Alloc != nil && j.State != job.Pending {
		return j.Alloc.Reservation
	}
	return j.Request.Reservation
}
