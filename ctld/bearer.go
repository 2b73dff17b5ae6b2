package ctld

import (
	"muster/api"
	"muster/api/identity"
	"muster/ctld/service"
	"muster/job"
)

// bearer judges a call that carries a user's token: it is that user's, whoever of a
// host makes it. A follower passes the token on, so the leader judges again.
func (c *Controller) bearer(peer identity.Peer, r *service.Request, m service.Method) *api.Error {
	switch {
	case m.Controllers:
		return denied("only a controller makes this call, not the bearer of a token")
	case m.Name == api.MethodUserToken:
		return denied("a token makes no other token; log in to a host of the cluster")
	case m.Site && peer.Role == identity.Compute:
		return notFromNode(peer.Name)
	case api.Steps(m.Name):
		return denied("srun and salloc need a host of the cluster: log in there, or submit a script with sbatch")
	}
	user, made, err := c.id.ReadUserToken(r.Token, c.clock.Now())
	if err != nil {
		return denied("SLURM_JWT: " + err.Error())
	}
	if c.store.Snapshot().Trust().Revoked(service.UserTokens, user.Name, job.Time(made)) {
		return denied("SLURM_JWT: the tokens of " + user.Name + " that were made until now are revoked; get another with `scontrol token`")
	}
	host := r.Caller.Host
	plain := r.Caller.Plain && peer.Role == identity.Controller || peer.Role == identity.Compute
	if peer.Role != identity.Controller {
		host = peer.Name
	}
	r.Caller = api.Caller{UID: user.UID, GID: user.GID, User: user.Name, Group: user.Group, Groups: user.Groups,
		GroupNames: user.GroupNames, Host: host, Plain: plain}
	return nil
}
