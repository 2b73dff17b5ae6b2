// Package authz decides how far a controller trusts the caller identity that a host
// attaches to an RPC.
//
// A host is trusted according to the role in its certificate, so that a stolen
// compute node key does not compromise the cluster:
//   - A controller may speak for any user.
//   - A login host may speak for any user, but may not write as root.
//   - A compute node may speak only for users with a job on it or, with submit_on_nodes, for any ordinary user. They have
//     no privileges there. Its root user may manage that node and comment on its jobs.
//   - A host outside the cluster needs a user token.
//
// Further limits apply where a controller's or login host is also a node; see sharedhost.go.
//
// Whether the authenticated user may perform the operation is left to the handlers.
package authz

import (
	"context"
	"fmt"
	"math"

	"muster/api"
	"muster/api/identity"
	"muster/ctld/handler/service"
	"muster/ctld/store"
	"muster/internal/clock"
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
	return api.Caller{UID: NobodyUID, GID: NobodyUID, User: "nobody", Host: host, Unprivileged: true}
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

// Authorize checks that peer, whose certificate was issued at the given time, may forward the request r
// for method m. It rewrites r.Caller to the identity that the controller trusts. It returns an
// api.ErrDenied error if the request is not allowed, and api.ErrUnavailable if that cannot be decided.
func (a *Authorizer) Authorize(ctx context.Context, peer identity.Peer, issued job.Time, r *service.Request, m service.Method) *api.Error {
	if peer.Role != identity.Controller {
		r.Caller.RootOf = ""
		r.Caller.OnController = false
		r.Caller.Origin = nil
		r.Caller.ByToken = false
	}
	if peer.Role != identity.Controller && peer.Role != identity.Login {
		r.Caller.IsGateway = false
	}
	if isForwarded := len(r.Caller.Origin) > 0; !isForwarded {
		r.Caller.Origin = job.Origin{{Role: string(peer.Role), Name: peer.Name, Issued: issued}}
	} else if err := a.Store.Snapshot().Trust().CheckOrigin(r.Caller.Origin); err != nil {
		return denied("%v", err) // the follower has not seen the revocation yet
	}
	switch {
	case r.Token != "":
		return a.authorizeToken(ctx, peer, r, m)
	case m.GatewaysOnly && r.Caller.IsGateway:
		return nil
	case m.GatewaysOnly:
		return denied("this RPC is reserved for musterd gateway on a controller or login host")
	case peer.Role == identity.Remote:
		return denied("host %s is not part of the cluster; set SLURM_JWT to a token printed by `scontrol token` on a login host", peer.Name)
	case peer.Role == identity.Controller:
		return nil
	case m.ControllersOnly:
		return denied("this RPC is reserved for controllers and not available to %s", peer.String())
	case a.TrustAllHosts:
		return nil
	}
	r.Caller.Host = peer.Name
	if r.Caller.UID != 0 && r.Caller.User == rootName {
		// Accounts are keyed by user name, and this name administers them.
		return denied("%s claims that user %s has a UID other than 0", peer.String(), rootName)
	}
	isRootWrite := r.Caller.UID == 0 && m.LeaderOnly
	switch {
	case peer.Role == identity.Compute && isRootWrite:
		// Do not let the node put another user's name into the audit log.
		r.Caller = api.Caller{User: rootName, Group: rootName, Host: peer.Name, Origin: r.Caller.Origin}
		return a.authorizeNodeRoot(ctx, peer.Name, r)
	case peer.Role == identity.Compute:
		return a.authorizeNodeUser(ctx, peer.Name, r, m)
	case isRootWrite:
		return denied("the controllers do not trust root on %s; run the command on a controller host", peer.Name)
	}
	return a.authorizeLoginUser(peer.Name, r, m)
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

// deniedOnComputeNode returns the error for a cluster-wide operation that was
// requested from a compute node.
func deniedOnComputeNode(node string) *api.Error {
	return denied("compute node %s may not change accounts, configuration or controllers, or request tokens; "+
		"run the command on a login or controller host", node)
}

// AddGroups sets the groups of an authorized caller, if the cluster depends on groups and the lookup succeeds.
func (a *Authorizer) AddGroups(ctx context.Context, caller *api.Caller) {
	if a.Store.Snapshot().DependsOnGroups() {
		caller.GroupNames, _ = a.Names.GroupNames(ctx, caller.UID, caller.User, nss.ShortWait) // each rule handles nil
	}
}
