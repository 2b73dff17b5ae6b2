package authz

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"muster/api"
	"muster/ctld/service"
	"muster/internal/nss"
	"muster/state"
)

// authorizeNodeUser authorizes a request that a compute node makes for a user. The
// node may speak for users with a job on it, using the credentials recorded in
// those jobs. Any other caller may only read public data; root may also list the node
// and its jobs, as health checks do.
func (a *Authorizer) authorizeNodeUser(ctx context.Context, node string, r *service.Request, m service.Method) *api.Error {
	advice := "use a login host, or ask an administrator to set [access] submit_on_nodes"
	if c := a.Store.Snapshot().Cluster(); c != nil && c.Access.SubmitOnNodes && !m.Public {
		err := a.checkOrdinary(ctx, &r.Caller)
		if err == nil {
			return nil
		}
		advice = "submit_on_nodes does not apply: " + err.Error()
	}
	creds := new(jobCredentials)
	// A public read, such as a ping, must not wait for a leader.
	if r.Caller.UID != 0 && !m.Public {
		_, err := a.checkWithCatchUp(ctx, func() bool {
			creds = credentialsOnNode(a.Store.Snapshot(), node, r.Caller.UID)
			return creds.jobs > 0
		})
		if err != nil && !m.WithoutQuorum {
			return err
		}
	}
	switch {
	case creds.jobs > 0:
		return creds.restrict(&r.Caller, node, func() (nss.Account, error) { return a.Names.Account(ctx, r.Caller.UID, nss.ShortWait) })
	case m.LeaderOnly:
		return denied("only users with a job on compute node %s may make changes from it; %s", node, advice)
	case m.OwnerOnly:
		return denied("only users with a job on compute node %s may read their private data from it", node)
	}
	isRoot := r.Caller.UID == 0
	r.Caller = Nobody(node)
	if isRoot {
		r.Caller.RootOf = node
	}
	return nil
}

// checkOrdinary returns an error unless the caller is a person without privileges whom this host knows by the same name.
func (a *Authorizer) checkOrdinary(ctx context.Context, caller *api.Caller) error {
	if authorityAtStake(a.Store.Snapshot(), caller) > api.AuthorityUser {
		return fmt.Errorf("%s is a system account or has an AdminLevel; use a controller's host", caller.User)
	}
	account, err := a.Names.Account(ctx, caller.UID, nss.ShortWait)
	if err != nil {
		return fmt.Errorf("look up UID %d on the controller: %w", caller.UID, err)
	}
	if account.Name != caller.User {
		return fmt.Errorf("UID %d is not %s on the controller; give each user the same UID on all hosts", caller.UID, caller.User)
	}
	return nil
}

// jobCredentials is the union of the credentials in one user's jobs on a node. They
// are trustworthy because the first of those jobs came from a trusted host.
type jobCredentials struct {
	jobs          int
	userNames     map[string]bool
	primaryGroups map[uint32]string // group name by GID
}

// credentialsOnNode collects the credentials of uid's jobs that hold resources on
// a node.
func credentialsOnNode(snap *state.Snapshot, node string, uid uint32) *jobCredentials {
	c := &jobCredentials{
		userNames:     map[string]bool{},
		primaryGroups: map[uint32]string{},
	}
	n := snap.NodeByName(node)
	if n == nil {
		return c
	}
	for j := range snap.JobsOnNode(n.ID) {
		if j.Owner.UID != uid || !j.HoldsResources() {
			continue
		}
		c.jobs++
		c.userNames[j.Owner.User] = true
		c.primaryGroups[j.Owner.GID] = j.Owner.Group
	}
	return c
}

// restrict rejects a caller whose user name is not in c. A primary group that is not in c, as after newgrp(1), must
// be confirmed by lookUp. If that fails, the caller gets the group of one of the jobs, which must keep working.
func (c *jobCredentials) restrict(caller *api.Caller, node string, lookUp func() (nss.Account, error)) *api.Error {
	if !c.userNames[caller.User] {
		return denied("the jobs of this UID on compute node %s have a user name other than %s", node, caller.User)
	}
	if _, isJobs := c.primaryGroups[caller.GID]; !isJobs {
		switch account, err := lookUp(); {
		case err != nil:
			caller.GID = slices.Min(slices.Collect(maps.Keys(c.primaryGroups)))
		case !slices.Contains(account.GIDs, caller.GID):
			return denied("user %s is not a member of the caller's group %d; use newgrp to switch to one of the user's groups", caller.User, caller.GID)
		}
	}
	caller.Group = cmp.Or(c.primaryGroups[caller.GID], strconv.FormatUint(uint64(caller.GID), 10))
	return nil
}
