package service

import (
	"iter"
	"slices"

	"muster/job"
	"muster/partition"
	"muster/state"
)

// IsPrivate reports whether a PrivateData category, such as "jobs", is hidden from the caller
// (slurm.conf(5)). Root and operators see everything.
func (r *Request) IsPrivate(snap *state.Snapshot, category string) bool {
	return slices.Contains(snap.Cluster().Policy.Permissions.PrivateData, category) && !r.IsOperator(snap)
}

// Visibility says whose jobs and usage a caller may see: everyone's, or only the caller's own and
// those of the accounts that the caller coordinates. The zero value hides nothing.
//
// Every handler, including those of writes, must answer for a hidden object as it does for one that
// does not exist.
type Visibility struct {
	private  bool
	caller   *Request
	accounts map[string]bool
	node     *partition.Node // the jobs on it are visible too; may be nil
}

// Visibility returns which records the caller may see in a PrivateData category.
func (r *Request) Visibility(snap *state.Snapshot, category string) Visibility {
	if !r.IsPrivate(snap, category) {
		return Visibility{caller: r}
	}
	v := Visibility{private: true, caller: r}
	registry := snap.Registry()
	if !r.Caller.HasRole() || len(registry.CoordinatedAccounts(r.Caller.User)) == 0 {
		return v
	}
	v.accounts = map[string]bool{}
	for _, a := range registry.Accounts {
		v.accounts[a.Name] = registry.IsCoordinator(r.Caller.User, a.Name)
	}
	return v
}

// WithJobsOn returns a Visibility that also includes the jobs on node n, which may be nil.
func (v Visibility) WithJobsOn(n *partition.Node) Visibility {
	v.node = n
	return v
}

// SeesAll reports whether nothing is hidden.
func (v Visibility) SeesAll() bool { return !v.private }

// CanSeeJob reports whether j is visible.
func (v Visibility) CanSeeJob(j *job.Job) bool {
	if !v.private || v.CanSeeJobOf(j.Owner.UID, j.Owner.User, j.Account) {
		return true
	}
	return v.node != nil && j.Alloc.HoldsNodes() && j.Alloc.ShareIndex(v.node.ID) >= 0
}

// CanSeeJobOf reports whether a job of the given user in the given account is visible. user is "" for a count of jobs by UID.
func (v Visibility) CanSeeJobOf(uid uint32, user, account string) bool {
	return !v.private || v.accounts[account] || v.caller.Owns(uid, user)
}

// IsOfFormerUser reports whether j has the caller's UID, but belongs to somebody who had that before.
func (v Visibility) IsOfFormerUser(j *job.Job) bool {
	return v.caller != nil && j.Owner.UID == v.caller.Caller.UID && !v.caller.OwnsJob(j)
}

// OnlyUID returns the caller's UID if the jobs of all other users are hidden.
func (v Visibility) OnlyUID() (uid uint32, ok bool) {
	if !v.private || v.accounts != nil || v.node != nil {
		return 0, false
	}
	return v.caller.Caller.UID, true
}

// Candidates is like snap.Candidates, and may also leave out the jobs that are hidden.
func (v Visibility) Candidates(snap *state.Snapshot, scope state.JobScope) iter.Seq[*job.Job] {
	if uid, ok := v.OnlyUID(); ok {
		scope.Users = state.UserScope(uid).Users
	}
	return snap.Candidates(scope)
}

// CanSeeJobs reports whether all the given records are visible.
func (v Visibility) CanSeeJobs(records []*job.Job) bool {
	return !v.private || !slices.ContainsFunc(records, func(j *job.Job) bool { return !v.CanSeeJob(j) })
}

// CanSeeAccount reports whether everything in account is visible.
func (v Visibility) CanSeeAccount(account string) bool { return !v.private || v.accounts[account] }

// CanSeeUsage reports whether the usage of user in account is visible.
func (v Visibility) CanSeeUsage(account, user string) bool {
	return v.CanSeeAccount(account) || user == v.caller.Caller.User
}

// Job returns the job with the given ID, or nil if it is not in snap or is hidden.
func (v Visibility) Job(snap *state.Snapshot, id job.ID) *job.Job {
	if j := snap.Job(id); j != nil && v.CanSeeJob(j) {
		return j
	}
	return nil
}

// VisibleJob returns the job with the given ID, or nil if it is not in snap or is hidden from the
// caller.
func (r *Request) VisibleJob(snap *state.Snapshot, id job.ID) *job.Job {
	return r.Visibility(snap, "jobs").Job(snap, id)
}

// HidesNodeHistory reports whether the past states and faults of nodes are hidden from the caller.
// In Slurm, the category "events" hides those of sacctmgr show events.
func (r *Request) HidesNodeHistory(snap *state.Snapshot) bool {
	return r.IsPrivate(snap, "nodes") || r.IsPrivate(snap, "events")
}

// HidesReservation reports whether the named reservation is hidden from the caller.
func (r *Request) HidesReservation(snap *state.Snapshot, name string) bool {
	return r.IsPrivate(snap, "reservations") && !CanUseReservation(snap, r, name)
}

// NewJobFinder returns a JobFinder that finds only the jobs that the caller may see.
func (r *Request) NewJobFinder(snap *state.Snapshot) JobFinder {
	return JobFinder{Snapshot: snap, Visibility: r.Visibility(snap, "jobs")}
}

// CanSeeService reports whether the caller may see the jobs of a service's owner, or may call the service.
func (r *Request) CanSeeService(snap *state.Snapshot, v *state.Service) bool {
	if r.Visibility(snap, "jobs").CanSeeJobOf(v.UID, v.User, v.Current.Account) {
		return true
	}
	for user := range snap.SharedUsers(v) {
		if user == r.Caller.User {
			return true
		}
	}
	return false
}
