package service

import (
	"fmt"

	"muster/accounting"
	"muster/api"
	"muster/internal/english"
	"muster/job"
	"muster/state"
)

// AdminLevel returns the caller's administrative level, within the request's authority.
// The controllers' own account is an administrator on their hosts, where it runs the site's programs.
func (r *Request) AdminLevel(snap *state.Snapshot) accounting.AdminLevel {
	if !r.Caller.HasRole() {
		return accounting.AdminNone
	}
	if user := snap.Cluster().User; r.Caller.Authority == api.AuthorityController && user != "" && r.Caller.User == user {
		return accounting.Administrator
	}
	return snap.AdminLevel(r.Caller.UID, r.Caller.User)
}

// IsOperator reports whether the caller is an operator or an administrator and so may act on any
// user's jobs (sacctmgr(1), AdminLevel).
func (r *Request) IsOperator(snap *state.Snapshot) bool {
	return r.AdminLevel(snap) >= accounting.Operator
}

// Access says how much a caller may read of a user's jobs and services. Each level includes the lower ones.
type Access uint8

// The levels of access.
const (
	PublicAccess      Access = iota // what listings show to every user
	ScriptAccess                    // for operators: scripts, command lines and output
	EnvironmentAccess               // for the owner and root: everything
)

// AccessTo returns how much the caller may read of the visible jobs and services of a user.
func (r *Request) AccessTo(snap *state.Snapshot, uid uint32, user string) Access {
	switch {
	case r.Owns(uid, user):
		return EnvironmentAccess
	case !r.IsOperator(snap):
		return PublicAccess
	case r.Caller.UID == 0:
		return EnvironmentAccess
	}
	return ScriptAccess
}

// IsOwnerOrOperator reports whether the caller has ScriptAccess to a job.
func (r *Request) IsOwnerOrOperator(snap *state.Snapshot, j *job.Job) bool {
	return r.AccessTo(snap, j.Owner.UID, j.Owner.User) >= ScriptAccess
}

// CheckOwner returns an api.ErrDenied error unless the caller owns j. Root is no exception, as in Slurm: a command
// that runs a step also opens and runs, with its caller's rights, what the job names.
func (r *Request) CheckOwner(j *job.Job) error {
	if r.OwnsJob(j) {
		return nil
	}
	hint := fmt.Sprintf("only the owner of job %d may run anything in it", j.ID)
	if r.Caller.UID == 0 {
		hint += "; repeat the command with sudo -u " + english.Printable(j.Owner.User)
	}
	return api.Reject(api.ErrDenied, api.CodeDenied).WithHint(hint)
}

// CheckMayRun returns an api.ErrDenied error unless the caller may choose what the jobs of its own user run or write.
// Every way to do so must call it, or CheckMayRunIn.
func (r *Request) CheckMayRun() error {
	if r.StrongerHost == "" {
		return nil
	}
	return api.Reject(api.ErrDenied, api.CodeDenied).WithHint(fmt.Sprintf(
		"%s is a system account or has an AdminLevel, so a job on %s could gain rights that this host or token lacks; "+
			"run the command there without a token, or use an ordinary account", english.Printable(r.Caller.User), r.StrongerHost))
}

// CheckMayRunIn is like CheckMayRun for one running job. A node may always act in its own jobs, and in the other
// components of their heterogeneous jobs.
func (r *Request) CheckMayRunIn(snap *state.Snapshot, j *job.Job) error {
	if r.StrongerHost == "" {
		return nil
	}
	if n := snap.NodeByName(r.Caller.Node()); n != nil {
		for own := range snap.JobsOnNode(n.ID) {
			if own.HoldsResources() && (own.ID == j.ID || j.Het.Leader != 0 && own.Het.Leader == j.Het.Leader) {
				return nil
			}
		}
	}
	return r.CheckMayRun()
}

// IsAdministrator reports whether the caller is an administrator and so may change nodes and
// partitions.
func (r *Request) IsAdministrator(snap *state.Snapshot) bool {
	return r.AdminLevel(snap) >= accounting.Administrator
}

// ErrNotAdministrator returns the error for a request that needs IsAdministrator.
func ErrNotAdministrator() error {
	return api.Reject(api.ErrDenied, api.CodeInvalidUser).WithHint("only administrators may do this; run the command as root on a controller host, such as a lab's first server")
}

// IsCoordinator reports whether the caller is a coordinator of account and so may act on its jobs.
func (r *Request) IsCoordinator(snap *state.Snapshot, account string) bool {
	return r.Caller.HasRole() && snap.Registry().IsCoordinator(r.Caller.User, account)
}

// CanModify reports whether the caller may act on all the given jobs, as their owner, as an
// operator or as a coordinator of their accounts.
func (r *Request) CanModify(snap *state.Snapshot, records []*job.Job) bool {
	if r.IsOperator(snap) {
		return true
	}
	for _, j := range records {
		if !r.OwnsJob(j) && !r.IsCoordinator(snap, j.Account) {
			return false
		}
	}
	return true
}

// NewOrigin returns the origin of a credential that the caller creates now.
func (r *Request) NewOrigin(core Core) job.Origin {
	name := r.Caller.User
	issued := max(core.Authority().WallClock(), core.Snapshot().Trust().RevokedThrough(job.RoleUser, name)+1)
	return r.Caller.Origin.With(job.Credential{Role: job.RoleUser, Name: name, Issued: issued})
}
