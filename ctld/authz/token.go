package authz

import (
	"fmt"

	"muster/api"
	"muster/api/identity"
	"muster/ctld/service"
	"muster/job"
)

// authorizeToken authorizes a request that carries a user token. The caller becomes
// the token's user, whatever the host claims. Followers forward the token, so the
// leader validates it again.
func (a *Authorizer) authorizeToken(peer identity.Peer, r *service.Request, m service.Method) *api.Error {
	if err := AuthorizeRemote(m); err != nil {
		return err
	}
	if m.ClusterWide && peer.Role == identity.Compute {
		return deniedOnComputeNode(peer.Name)
	}
	caller, err := a.VerifyToken(r.Token)
	if err != nil {
		return denied("SLURM_JWT: %v", err)
	}
	caller.Host = peer.Name
	caller.Unprivileged = peer.Role == identity.Compute
	if peer.Role == identity.Controller {
		// Keep the values that the forwarding controller derived.
		caller.Host = r.Caller.Host
		caller.Unprivileged = r.Caller.Unprivileged
	}
	r.Caller = caller
	return nil
}

// AuthorizeRemote checks that m is available to a caller with a token or a browser session. Such a
// credential must not yield another, which would outlive it.
func AuthorizeRemote(m service.Method) *api.Error {
	switch {
	case m.ControllersOnly:
		return denied("this RPC is reserved for controllers and not available with a token")
	case m.Name == api.MethodUserToken:
		return denied("a token cannot be used to create another token; log in to a cluster host")
	case m.Name == api.MethodWebLink:
		return denied("a token cannot be used to create a sign-in link; log in to a cluster host and unset SLURM_JWT")
	case api.IsInteractive(m.Name):
		return denied("srun and salloc must run on a cluster host; log in to one, or submit a script with sbatch")
	}
	return nil
}

// VerifyToken returns the user of a token from scontrol token, unless it is invalid, expired or revoked.
func (a *Authorizer) VerifyToken(token string) (api.Caller, error) {
	user, issued, err := a.Identity.VerifyUserToken(token, a.Clock.Now())
	if err != nil {
		return api.Caller{}, err
	}
	if a.Store.Snapshot().Trust().IsRevoked(service.UserTokenRole, user.Name, job.Time(issued)) {
		return api.Caller{}, fmt.Errorf("this token of %s has been revoked; get a new one with `scontrol token`", user.Name)
	}
	return api.Caller{UID: user.UID, GID: user.GID, User: user.Name, Group: user.Group, Groups: user.Groups, GroupNames: user.GroupNames}, nil
}
