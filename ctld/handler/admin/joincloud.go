package admin

import (
	"context"
	"fmt"

	"muster/api"
	"muster/ctld/service"
	"muster/partition"
	"muster/state"
)

// joinCloudNode issues a certificate to the machine of cloud node n, which has presented the token
// that the resume program got for it. hash is the hash of the token's secret.
func joinCloudNode(ctx context.Context, core service.Core, r *service.Request, req *api.JoinRequest, n *partition.Node, hash []byte) error {
	if req.Name != n.Name {
		return api.Denied(fmt.Sprintf("the token is not for %q; it is restricted to %s", req.Name, n.Name))
	}
	snap := core.Snapshot()
	after := max(core.Now(), snap.Trust().RevokedThrough(roleCompute, n.Name))
	cert, err := core.Authority().IssueCertificate(req.Certificate, roleCompute, n.Name, after)
	if err != nil {
		return api.Invalid(err.Error())
	}
	// The state machine rejects a used token, unless this request is a retry of the one that used it.
	use := &state.UseNodeToken{Name: n.Name, Hash: hash, Issued: max(after+1, core.Authority().WallClock())}
	result, err := r.Propose(ctx, core, r.NewAuditedEnvelope(core, use, new(service.CommandLine).Add("join", n.Name, "from", req.From).String()))
	switch {
	case err != nil:
		return err
	case result.Code != state.OK:
		return api.Denied(result.Text)
	}
	reply := &api.JoinReply{Certificate: cert, Role: roleCompute, Cluster: snap.Cluster().Name}
	addHostSettings(reply, n.Name, snap.Cluster().Source, core.Controllers())
	return r.Reply(reply)
}
