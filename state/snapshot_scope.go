package state

import (
	"iter"
	"slices"
	"strconv"

	"muster/job"
)

// JobScope holds those conditions of a search that the indices can serve. A job is in the scope if it meets all of
// them. The zero value has all jobs.
type JobScope struct {
	Users      []string // names or decimal UIDs of the owner; empty means any
	Names      []string // empty means any
	NotPending bool     // by Job.State, so a requeuing job meets it
}

// UserScope returns the scope of a user's jobs.
func UserScope(uid uint32) JobScope {
	return JobScope{Users: []string{strconv.FormatUint(uint64(uid), 10)}}
}

// Candidates yields the jobs in a scope, in ascending ID order. It may yield others too, so the caller must apply its own
// filter. The cost is proportional to the number of jobs that meet the rarest condition.
func (s *Snapshot) Candidates(scope JobScope) iter.Seq[*job.Job] {
	conditions := scope.lookups()
	// The indices do not tell which condition is the rarest, so each is tried with a growing limit.
	const firstLimit, growth = 256, 8
	for limit := firstLimit; len(conditions) > 0 && limit <= growth*max(s.JobCount(), firstLimit); limit *= growth {
		for _, lookups := range conditions {
			if ids, ok := s.lookUpIDs(lookups, limit); ok {
				return s.jobsWithIDs(ids)
			}
		}
	}
	return s.Jobs()
}

// indexLookup stands for the keys of an index that have the given a.
type indexLookup struct {
	kind indexKind
	a    uint64
}

// lookups returns a list for each condition of the scope. Together, the lookups of a list find all jobs that meet it.
func (scope JobScope) lookups() [][]indexLookup {
	var users, names, notPending []indexLookup
	for _, user := range scope.Users {
		users = append(users, indexLookup{byUserName, stringHash(user)})
		if uid, err := strconv.ParseUint(user, 10, 32); err == nil {
			users = append(users, indexLookup{byUser, uid})
		}
	}
	for _, name := range scope.Names {
		names = append(names, indexLookup{byName, nameHash(name, false)}, indexLookup{byName, nameHash(name, true)})
	}
	if scope.NotPending {
		notPending = append(notPending, indexLookup{kind: byNotPending})
	}
	return slices.DeleteFunc([][]indexLookup{users, names, notPending}, func(list []indexLookup) bool { return list == nil })
}

// lookUpIDs returns the sorted IDs of the jobs that the lookups find, or false if they find more than limit keys.
func (s *Snapshot) lookUpIDs(lookups []indexLookup, limit int) (ids []job.ID, ok bool) {
	for _, lookup := range lookups {
		for key := range s.keysEqual(lookup.kind, lookup.a) {
			if len(ids) == limit {
				return nil, false
			}
			ids = append(ids, key.jobID())
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids), true
}

func (s *Snapshot) jobsWithIDs(ids []job.ID) iter.Seq[*job.Job] {
	s.countScan(len(ids))
	return func(yield func(*job.Job) bool) {
		for _, id := range ids {
			if !yield(s.Job(id)) {
				return
			}
		}
	}
}
