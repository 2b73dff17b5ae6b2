package query

import (
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/job"
)

// filter decides which jobs an answer holds.
type filter struct {
	q     *api.JobQuery
	uids  map[uint32]bool
	users map[string]bool
	names map[string]bool
	nodes map[string]bool
	sees  *sight
	all   bool // also tasks that listings forget
}

// newFilter prepares a query of a caller who sees some jobs.
func newFilter(q *api.JobQuery, sees *sight) *filter {
	f := &filter{q: q, sees: sees, names: set(q.Names), nodes: set(q.Nodes)}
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

func set(list []string) map[string]bool {
	if len(list) == 0 {
		return nil
	}
	m := make(map[string]bool, len(list))
	for _, s := range list {
		m[s] = true
	}
	return m
}

// match tells whether a job belongs to the answer, its state aside.
func (f *filter) match(j *job.Job) bool {
	q := f.q
	switch {
	case !f.sees.job(j), j.Forgotten() && !f.all:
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
	case len(q.Reservations) > 0 && !slices.Contains(q.Reservations, reservation(j)):
		return false
	case len(q.Licenses) > 0 && !holdsLicense(j, q.Licenses):
		return false
	}
	return f.nodes == nil || f.onNode(j)
}

// inState tells whether the job is in one of the states asked for.
func (f *filter) inState(j *job.Job) bool {
	if f.q.Plain && j.Flags&job.Shown != 0 {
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

// holdsLicense tells whether a job has one of some licences, or waits for it.
func holdsLicense(j *job.Job, names []string) bool {
	if j.Alloc == nil || j.State == job.Pending {
		return slices.ContainsFunc(strings.FieldsFunc(j.Request.Licenses, func(r rune) bool { return r == ',' || r == '|' }), func(item string) bool {
			name, _, _ := strings.Cut(item, ":")
			return slices.Contains(names, name)
		})
	}
	return slices.ContainsFunc(j.Alloc.Licenses, func(l job.License) bool { return slices.Contains(names, l.Name) })
}

// reservation is the one that a job runs in, or asks for.
func reservation(j *job.Job) string {
	if j.Alloc != nil && j.State != job.Pending {
		return j.Alloc.Reservation
	}
	return j.Request.Reservation
}
