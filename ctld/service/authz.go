package service

import (
	"muster/accounting"
	"muster/job"
	"muster/state"
)

// AdminLevel returns the caller's administrative level. Requests from compute nodes are not
// trusted with privileges and always get AdminNone. The controllers' own account is an administrator
// on their hosts, where it runs the site's programs.
func (r *Request) AdminLevel(snap *state.Snapshot) accounting.AdminLevel {
	if r.Caller.Unprivileged {
		return accounting.AdminNone
	}
	if user := snap.Cluster().User; r.Caller.OnController && user != "" && r.Caller.User == user {
		return accounting.Administrator
	}
	return snap.AdminLevel(r.Caller.UID, r.Caller.User)
}

// IsOperator reports whether the caller is an operator or an administrator and so may act on any
// user's jobs (sacctmgr(1), AdminLevel).
func (r *Request) IsOperator(snap *state.Snapshot) bool {
	return r.AdminLevel(snap) >= accounting.Operator
}

// IsOwnerOrOperator reports whether the caller may read a job's script, environment and output.
func (r *Request) IsOwnerOrOperator(snap *state.Snapshot, j *job.Job) bool {
	return r.Caller.UID == j.Owner.UID || r.IsOperator(snap)
}

// IsAdministrator reports whether the caller is an administrator and so may change nodes and
// partitions.
func (r *Request) IsAdministrator(snap *state.Snapshot) bool {
	return r.AdminLevel(snap) >= accounting.Administrator
}

// IsCoordinator reports whether the caller is a coordinator of account and so may act on its jobs.
func (r *Request) IsCoordinator(snap *state.Snapshot, account string) bool {
	return !r.Caller.Unprivileged && snap.Registry().IsCoordinator(r.Caller.User, account)
}

// CanModify reports whether the caller may act on all the given jobs, as their owner, as an
// operator or as a coordinator of their accounts.
func (r *Request) CanModify(snap *state.Snapshot, records []*job.Job) bool {
	if r.IsOperator(snap) {
		return true
	}
	for _, j := range records {
		if j.Owner.UID != r.Caller.UID && !r.IsCoordinator(snap, j.Account) {
			return false
		}
	}
	return true
}
