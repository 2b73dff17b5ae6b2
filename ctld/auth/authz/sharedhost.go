package authz

import (
	"iter"
	"os"

	"muster/accounting"
	"muster/api"
	"muster/api/identity"
	"muster/internal/nss"
	"muster/state"
)

// sharedHosts yields the nodes that are also controller or login hosts, each with the authority of a shell there.
func (a *Authorizer) sharedHosts(snap *state.Snapshot) iter.Seq2[string, api.Authority] {
	return func(yield func(string, api.Authority) bool) {
		for _, m := range a.Store.Members() {
			if snap.NodeByName(m.Name) != nil && !yield(m.Name, api.AuthorityController) {
				return
			}
		}
		for _, h := range snap.Trust().Hosts {
			c := h.Certificate
			isShared := c.Role == string(identity.Login) && snap.NodeByName(c.Name) != nil && !snap.Trust().IsRevoked(c.Role, c.Name, c.Issued)
			if isShared && !yield(c.Name, api.AuthorityLogin) {
				return
			}
		}
	}
}

// StrongerHost returns a node on which a shell would give a privileged user more authority than the authorized caller
// has, or "". Such a caller must not choose the user's programs. A job's own calls have only api.AuthorityUser, but
// a job can read its user's files, and leave its cgroup through cron or ssh.
func (a *Authorizer) StrongerHost(caller *api.Caller) string {
	snap := a.Store.Snapshot()
	has, atStake := caller.Authority, authorityAtStake(snap, caller)
	if has >= atStake || a.TrustAllHosts {
		return ""
	}
	for name, authority := range a.sharedHosts(snap) {
		if name == caller.Node() { // the caller's program runs there already
			has = max(has, authority)
		}
	}
	for name, authority := range a.sharedHosts(snap) {
		if has < min(authority, atStake) {
			return name
		}
	}
	return ""
}

// authorityAtStake returns the authority with which the caller's account has the most control over the cluster.
func authorityAtStake(snap *state.Snapshot, caller *api.Caller) api.Authority {
	isOwnUID := int(caller.UID) == os.Geteuid()
	c := snap.Cluster()
	switch {
	case c == nil, caller.UID < nss.FirstRegularUID, c.User != "" && (caller.User == c.User || isOwnUID):
		return api.AuthorityController
	case isOwnUID, snap.AdminLevel(caller.UID, caller.User) >= accounting.Operator:
		return api.AuthorityLogin
	}
	return api.AuthorityUser
}
