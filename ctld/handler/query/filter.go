package query

import (
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/ctld/service"
	"muster/job"
)

// filter selects the jobs that match a query.
type filter struct {
	q             *api.JobQuery
	uids          map[uint32]bool
	users         map[string]bool
	names         map[string]bool
	nodes         map[string]bool
	visibility    service.Visibility
	includeHidden bool // include array tasks that listings normally hide
}

// newFilter returns a filter for q that also enforces the caller's visibility.
func newFilter(q *api.JobQuery, vis service.Visibility) *filter {
	f := &filter{q: q, visibility: vis, names: toSet(q.Names), nodes: toSet(q.Nodes)}
	for _, u := range q.Users {
		if n, err := strconv.ParseUint(u, 10, 32); err == nil {
			if f.uids == nil {
				f.uids = map[uint32]bool{}
			}
			f.uids[uint32(n)] = true
			continue
		}
		if f.users == nil {
			f.users = map[string]bool{}
		}
		f.users[u] = true
	}
	return f
}

func toSet(list []string) map[string]bool {
	if len(list) == 0 {
		return nil
	}
	m := make(map[string]bool, len(list))
	for _, s := range list {
		m[s] = true
	}
	return m
}

// match reports whether a job passes all filters except the state filter.
func (f *filter) match(j *job.Job) bool {
	q := f.q
	switch {
	case !f.visibility.CanSeeJob(j), j.IsUnlistedTask() && !f.includeHidden:
		return false
	case len(q.Users) > 0 && (f.uids[j.Owner.UID] || f.users[j.Owner.User]) == q.NotUser:
		return false
	case f.names != nil && !f.names[j.Request.Name]:
		return false
	case len(q.Accounts) > 0 && !slices.Contains(q.Accounts, j.Account):
		return false
	case len(q.QOS) > 0 && !slices.Contains(q.QOS, j.QOS):
		return false
	case len(q.Partitions) > 0 && !f.inPartition(j):
		return false
	case len(q.Reservations) > 0 && !slices.Contains(q.Reservations, jobReservation(j)):
		return false
	case len(q.Licenses) > 0 && !usesLicense(j, q.Licenses):
		return false
	}
	return f.nodes == nil || f.onNode(j)
}

// inState reports whether the job is in one of the requested states.
func (f *filter) inState(j *job.Job) bool {
	if f.q.FlagsMaskState && j.Flags&job.DisplayFlags != 0 {
		return j.Flags&f.q.Flags != 0
	}
	return f.q.AnyState || f.q.States>>j.State&1 != 0 || j.Flags&f.q.Flags != 0
}

func (f *filter) inPartition(j *job.Job) bool {
	if j.Alloc != nil && j.State != job.Pending {
		return slices.Contains(f.q.Partitions, j.Alloc.Partition)
	}
	for _, p := range j.Request.Partitions {
		if slices.Contains(f.q.Partitions, p) {
			return true
		}
	}
	return false
}

func (f *filter) onNode(j *job.Job) bool {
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
func usesLicense(j *job.Job, names []string) bool {
	if j.Alloc == nil || j.State == job.Pending {
		return slices.ContainsFunc(strings.FieldsFunc(j.Request.Licenses, func(r rune) bool { return r == ',' || r == '|' }), func(item string) bool {
			name, _, _ := strings.Cut(item, ":")
			return slices.Contains(names, name)
		})
	}
	return slices.ContainsFunc(j.Alloc.Licenses, func(l job.License) bool { return slices.Contains(names, l.Name) })
}

// jobReservation returns the reservation that a job runs in or, if it has not started, requests.
func jobReservation(j *job.Job) string {
	if j.Alloc != nil && j.State != job.Pending {
		return j.Alloc.Reservation
	}
	return j.Request.Reservation
}
