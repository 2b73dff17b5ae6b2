package authz

import (
	"muster/api"
	"muster/api/identity"
	"muster/ctld/service"
	"muster/job"
)

// authorizeToken authorizes a request that carries a user token. The caller becomes
// the token's user, whatever the host claims. Followers forward the token, so the
// leader validates it again.
func (a *Authorizer) authorizeToken(peer identity.Peer, r *service.Request, m service.Method) *api.Error {
	switch {
	case m.ControllersOnly:
		return denied("this RPC is reserved for controllers and not available with a token")
	case m.Name == api.MethodUserToken:
		return denied("a token cannot be used to create another token; log in to a cluster host")
	case m.ClusterWide && peer.Role == identity.Compute:
		return deniedOnComputeNode(peer.Name)
	case api.IsInteractive(m.Name):
		return denied("srun and salloc must run on a cluster host; log in to one, or submit a script with sbatch")
	}
	user, issued, err := a.Identity.VerifyUserToken(r.Token, a.Clock.Now())
	if err != nil {
		return denied("SLURM_JWT: %v", err)
	}
	if a.Store.Snapshot().Trust().IsRevoked(service.UserTokenRole, user.Name, job.Time(issued)) {
		return denied("SLURM_JWT: this token of %s has been revoked; get a new one with `scontrol token`", user.Name)
	}
	host := peer.Name
	unprivileged := peer.Role == identity.Compute
	if peer.Role == identity.Controller {
		// Keep the values that the forwarding controller derived.
		host = r.Caller.Host
		unprivileged = r.Caller.Unprivileged
	}
	r.Caller = api.Caller{
		UID: user.UID, GID: user.GID, User: user.Name, Group: user.Group,
		Groups: user.Groups, GroupNames: user.GroupNames,
		Host: host, Unprivileged: unprivileged,
	}
	return nil
}
