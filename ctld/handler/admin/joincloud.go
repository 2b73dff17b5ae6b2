package admin

import (
	"context"
	"fmt"

	"muster/api"
	"muster/ctld/service"
	"muster/state"
)

// joinCloudNode issues a certificate to the machine of a cloud node, which has presented the token
// that the resume program received for it. hash is the hash of the token's secret.
func joinCloudNode(ctx context.Context, core service.Core, r *service.Request, req *api.JoinRequest, node string, hash []byte) error {
	if req.Name != node {
		return api.Denied(fmt.Sprintf("the token is not for %q; it is restricted to %s", req.Name, node))
	}
	snap := core.Snapshot()
	after := max(core.Now(), snap.Trust().RevokedThrough(roleCompute, node))
	cert, err := core.Authority().IssueCertificate(req.Certificate, roleCompute, node, after)
	if err != nil {
		return api.Invalid(err.Error())
	}
	// The state machine rejects a used token, unless this request is a retry of the one that used it.
	use := &state.UseNodeToken{Name: node, Hash: hash, Issued: max(after+1, core.Authority().WallClock())}
	result, err := r.Propose(ctx, core, r.NewAuditedEnvelope(core, use, new(service.CommandLine).Add("join", node, "from", req.From).String()))
	switch {
	case err != nil:
		return err
	case result.Code != state.OK:
		return api.Denied(result.Text)
	}
	reply := &api.JoinReply{Certificate: cert, Role: roleCompute, Cluster: snap.Cluster().Name}
	addHostSettings(reply, node, snap.Cluster().Source, core.Controllers())
	return r.Reply(reply)
}
