package service

import (
	"muster/accounting"
	"muster/job"
	"muster/state"
)

// UserTokens is the role under which the tokens of a user are revoked, beside those of
// certificates.
const UserTokens = "user"

// Level is what the caller may do beyond what is their own. Compute nodes are not
// believed about that.
func (r *Request) Level(snap *state.Snapshot) accounting.AdminLevel {
	if r.Caller.Plain {
		return accounting.AdminNone
	}
	return snap.AdminLevel(r.Caller.UID, r.Caller.User)
}

// Operates tells whether the caller may act on the jobs of all users: an operator or
// an administrator (sacctmgr(1), AdminLevel).
func (r *Request) Operates(snap *state.Snapshot) bool { return r.Level(snap) >= accounting.Operator }

// Administers tells whether the caller may change nodes and partitions.
func (r *Request) Administers(snap *state.Snapshot) bool {
	return r.Level(snap) >= accounting.Administrator
}

// Coordinates tells whether the caller may act on the jobs of an account.
func (r *Request) Coordinates(snap *state.Snapshot, account string) bool {
	return !r.Caller.Plain && snap.Registry().Coordinates(r.Caller.User, account)
}

// MayChange tells whether the caller may act on jobs: their owner, an operator, or a
// coordinator of their accounts.
func (r *Request) MayChange(snap *state.Snapshot, records []*job.Job) bool {
	if r.Operates(snap) {
		return true
	}
	for _, j := range records {
		if j.Owner.UID != r.Caller.UID && !r.Coordinates(snap, j.Account) {
			return false
		}
	}
	return true
}
