// Package authz decides who the caller of an RPC is, and with which api.Authority.
//
// The authority is the least of what the host's certificate, the sender and any token allow. Each RPC requires a
// level, and the handlers apply the user's role only within it.
//
// The role in a host's certificate also limits for whom it may speak, so that a stolen
// compute node key does not compromise the cluster:
//   - A controller may speak for any user.
//   - A login host may speak for any user, but may not write as root.
//   - A compute node may speak only for users with a job on it or, with submit_on_nodes, for any ordinary user.
//     Its root user may manage that node and comment on its jobs.
//   - A host outside the cluster needs a user token.
//
// The resulting table is ctld/testdata/access.txt.
package authz

import (
	"context"
	"fmt"
	"math"
	"strconv"

	"muster/api"
	"muster/api/identity"
	"muster/ctld/service"
	"muster/ctld/store"
	"muster/internal/clock"
	"muster/internal/english"
	"muster/internal/nss"
	"muster/job"
	"muster/state"
)

const (
	// NobodyUID is for untrusted callers. No user can have it, so they own no job.
	NobodyUID = math.MaxUint32
	// rootName is the user name that may manage accounts in a new cluster.
	rootName = "root"
)

// Nobody returns an unprivileged caller on the given host.
func Nobody(host string) api.Caller {
	return api.Caller{UID: NobodyUID, GID: NobodyUID, User: "nobody", Host: host, Authority: api.AuthorityUser}
}

// Store is the part of *store.Store that an Authorizer reads.
type Store interface {
	Snapshot() *state.Snapshot
	Members() []store.Member
}

// Authorizer authorizes forwarded RPCs. It is safe for concurrent use.
type Authorizer struct {
	Store    Store
	Identity *identity.Identity // verifies user tokens
	Names    *nss.Resolver      // the controller's name service
	Clock    clock.Clock
	// CatchUp blocks until the controller's state includes every committed write.
	CatchUp func(context.Context) error
	// TrustAllHosts accepts any caller, including root, from login hosts and
	// compute nodes. It is meant for development clusters.
	TrustAllHosts bool
}

// maxBootIDBytes bounds what a host can have stored with its jobs. A UUID has 36.
const maxBootIDBytes = 64

// Authorize checks that peer, whose certificate was issued at the given time, may forward the request r
// for method m. It rewrites r.Caller to the identity that the controller trusts. It returns an
// api.ErrDenied error if the request is not allowed, and api.ErrUnavailable if that cannot be decided.
func (a *Authorizer) Authorize(ctx context.Context, peer identity.Peer, issued job.Time, r *service.Request, m service.Method) *api.Error {
	claim := r.Caller
	if isForwarded := peer.Role == identity.Controller && claim.Authority != 0; isForwarded {
		if err := a.Store.Snapshot().Trust().CheckOrigin(claim.Origin); err != nil {
			return denied("%v", err) // the follower has not seen the revocation yet
		}
		return Permit(&r.Caller, m.MethodInfo)
	}
	r.Caller = api.Caller{
		UID: claim.UID, GID: claim.GID, User: claim.User, Group: claim.Group, PID: claim.PID, Sender: claim.Sender,
		Host:      peer.Name,
		BootID:    english.Clip(claim.BootID, maxBootIDBytes),
		Authority: hostAuthority(peer.Role, claim.Sender),
		Origin:    job.Origin{{Role: string(peer.Role), Name: peer.Name, Issued: issued}},
	}
	switch {
	case r.Token != "":
		return a.authorizeToken(ctx, r, m)
	case peer.Role == identity.Remote:
		return denied("host %s is not part of the cluster; set SLURM_JWT to a token printed by `scontrol token` on a login host", peer.Name)
	case claim.Sender == api.SenderController || claim.Sender == api.SenderGateway || claim.Sender == api.SenderAgent:
		return Permit(&r.Caller, m.MethodInfo)
	case a.TrustAllHosts:
		r.Caller.Authority = max(r.Caller.Authority, api.AuthorityLogin)
		return Permit(&r.Caller, m.MethodInfo)
	}
	if err := Permit(&r.Caller, m.MethodInfo); err != nil {
		return err
	}
	return a.checkSpeaksFor(ctx, peer, r, m)
}

// hostAuthority returns the most authority that a sender on a host with the given role can have.
func hostAuthority(role identity.Role, sender api.Sender) api.Authority {
	switch {
	case sender == api.SenderJob:
		return api.AuthorityUser
	case role == identity.Controller:
		return api.AuthorityController
	case role == identity.Login:
		return api.AuthorityLogin
	case role == identity.Remote: // it has only tokens
		return api.AuthorityRole
	}
	return api.AuthorityUser
}

// Permit returns an api.ErrDenied error unless the sender, credential and authority of a caller suffice for m.
func Permit(c *api.Caller, m api.MethodInfo) *api.Error {
	switch {
	case c.Sender == api.SenderController && c.Authority == api.AuthorityController && m.ControllersOnly:
		return nil
	case c.Sender == api.SenderController || m.ControllersOnly:
		return denied("the RPCs between controllers are separate from those of users")
	case c.Sender == api.SenderGateway && c.Authority >= api.AuthorityLogin && m.GatewaysOnly:
		return nil
	case c.Sender == api.SenderGateway || m.GatewaysOnly:
		return denied("the RPCs of musterd gateway are separate from those of users, and need a controller or login host")
	case c.Sender == api.SenderAgent && !c.ByToken && m.AgentsOnly:
		return nil
	case c.Sender == api.SenderAgent || m.AgentsOnly:
		return denied("the RPCs of agents are separate from those of users")
	case c.ByToken && m.Interactive:
		return denied("srun and salloc do not accept a token; unset SLURM_JWT on a cluster host, or submit a script with sbatch")
	case c.Authority >= m.RequiredAuthority():
		return nil
	case c.ByToken && !m.AllowsTokens:
		return denied("a token cannot be used to manage credentials or controllers, or to import or back up data; " +
			"unset SLURM_JWT and run the command on a cluster host")
	}
	return denied("a job, a compute node or a portal may not change accounts, configuration or controllers, or request tokens; " +
		"run the command outside a job on a login or controller host")
}

// checkSpeaksFor checks that a cluster host may speak for the user whom it names. If not, a read continues as Nobody.
func (a *Authorizer) checkSpeaksFor(ctx context.Context, peer identity.Peer, r *service.Request, m service.Method) *api.Error {
	isRootWrite := r.Caller.UID == 0 && m.LeaderOnly
	switch {
	case peer.Role == identity.Controller:
		return nil
	case r.Caller.UID != 0 && r.Caller.User == rootName:
		// Accounts are keyed by user name, and this name administers them.
		return denied("%s claims that user %s has a UID other than 0", peer.String(), rootName)
	case peer.Role == identity.Compute && isRootWrite:
		return a.authorizeNodeRoot(ctx, peer.Name, r)
	case peer.Role == identity.Compute:
		return a.authorizeNodeUser(ctx, peer.Name, r, m)
	case isRootWrite:
		return denied("the controllers do not trust root on %s; run the command as another user, or on a controller host", peer.Name)
	case r.Caller.UID == 0, authorityAtStake(a.Store.Snapshot(), &r.Caller) <= api.AuthorityLogin, a.StrongerHost(&r.Caller) == "":
		return nil
	case m.LeaderOnly || m.OwnerOnly: // the output of jobs is opened as the caller
		return denied("login host %s may not act for the system account %s, because a controller's host runs jobs; run the command there", peer.Name, r.Caller.User)
	}
	r.Caller = Nobody(peer.Name)
	return nil
}

// MayFetchBlob reports whether a host other than a controller may read the script or environment with hash h: only a
// node of a job that has it.
func (a *Authorizer) MayFetchBlob(ctx context.Context, peer identity.Peer, h job.Hash) bool {
	if peer.Role != identity.Compute {
		return false
	}
	isAllowed, _ := a.checkWithCatchUp(ctx, func() bool { // a node retries any failure
		snap := a.Store.Snapshot()
		n := snap.NodeByName(peer.Name)
		if n == nil {
			return false
		}
		for j := range snap.JobsOnNode(n.ID) {
			if b := &j.Request.Batch; j.HoldsResources() && (b.Script == h || b.Environment == h) {
				return true
			}
		}
		return false
	})
	return isAllowed
}

// checkWithCatchUp reports whether cond holds. It catches up before it reports false, because a job may send an RPC to a
// controller that has not applied the job's start: a follower, or a leader that does not know of its successor yet.
// If it cannot catch up, it returns an api.ErrUnavailable, so that the client tries another controller.
func (a *Authorizer) checkWithCatchUp(ctx context.Context, cond func() bool) (bool, *api.Error) {
	if cond() {
		return true, nil
	}
	if err := a.CatchUp(ctx); err != nil {
		return false, api.Errorf(api.ErrUnavailable, "%v", err)
	}
	return cond(), nil
}

// denied returns Slurm's permission error with a formatted hint.
func denied(format string, args ...any) *api.Error {
	return api.Reject(api.ErrDenied, api.CodeDenied).WithHint(fmt.Sprintf(format, args...))
}

// AddGroups sets the groups of an authorized caller, if the cluster depends on groups and the lookup succeeds.
func (a *Authorizer) AddGroups(ctx context.Context, caller *api.Caller) {
	if a.Store.Snapshot().DependsOnGroups() {
		caller.GroupNames, _ = a.Names.GroupNames(ctx, caller.UID, caller.User, nss.ShortWait) // each rule handles nil
	}
}

// OtherNames returns the names that mean an authorized caller too: those from before a recorded rename, and aliases, such as
// a name with and without a domain. An alias counts only if this host has the caller's UID for both names.
func (a *Authorizer) OtherNames(ctx context.Context, caller *api.Caller) *service.OtherNames {
	hasUID := func(name string) bool {
		user, err := a.Names.UserByName(ctx, name)
		return err == nil && user.UID == caller.UID
	}
	return &service.OtherNames{Includes: func(name string) bool {
		isUnnamed := caller.User == strconv.FormatUint(uint64(caller.UID), 10) // the name service of its host is failing
		return a.Store.Snapshot().Trust().WasRenamed(name, caller.User) || hasUID(name) && (isUnnamed || hasUID(caller.User))
	}}
}
