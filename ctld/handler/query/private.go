package query

import (
	"slices"

	"muster/api"
	"muster/api/slurm"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

// isPrivate reports whether a PrivateData category, such as "jobs", is hidden from the caller
// (slurm.conf(5)). Root and operators see everything.
func isPrivate(snap *state.Snapshot, r *service.Request, category string) bool {
	return slices.Contains(snap.Cluster().Policy.PrivateData, category) && !r.IsOperator(snap)
}

// visibility says whose jobs and usage a caller may see: everyone's, or only the caller's own and
// those of the accounts that the caller coordinates.
type visibility struct {
	all      bool
	uid      uint32
	user     string
	accounts map[string]bool
}

// visibilityFor returns which records the caller may see in a PrivateData category.
func visibilityFor(snap *state.Snapshot, r *service.Request, category string) *visibility {
	if !isPrivate(snap, r, category) {
		return &visibility{all: true}
	}
	v := &visibility{uid: r.Caller.UID, user: r.Caller.User}
	registry := snap.Registry()
	if r.Caller.Unprivileged || len(registry.CoordinatedAccounts(v.user)) == 0 {
		return v
	}
	v.accounts = map[string]bool{}
	for _, a := range registry.Accounts {
		v.accounts[a.Name] = registry.IsCoordinator(v.user, a.Name)
	}
	return v
}

func (v *visibility) canSeeJob(j *job.Job) bool {
	return v.all || j.Owner.UID == v.uid || v.accounts[j.Account]
}

func (v *visibility) canSeeUsage(account, user string) bool {
	return v.all || user == v.user || v.accounts[account]
}

// errPrivate returns the error for private nodes and partitions, which Slurm denies entirely
// instead of filtering.
func errPrivate() error { return &api.Error{Kind: api.ErrDenied, Text: slurm.TextDenied} }
