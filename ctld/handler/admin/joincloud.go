package admin

import (
	"context"
	"fmt"

	"muster/api"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

// joinCloudNode issues a certificate to the machine of a cloud node, which has presented the token
// that the resume program received for it. hash is the hash of the token's secret.
func joinCloudNode(ctx context.Context, core service.Core, r *service.Request, req *api.JoinRequest, node string, hash []byte) (*api.JoinReply, error) {
	if req.Name != node {
		return nil, api.Denied(fmt.Sprintf("the token is not for %q; it is restricted to %s", req.Name, node))
	}
	issued := max(core.Now(), core.Authority().WallClock(), core.Snapshot().Trust().RevokedThrough(roleCompute, node)+1)
	subject := job.Credential{Role: roleCompute, Name: node, Issued: issued}
	if _, err := certify(core, req, subject); err != nil { // before the token is used up
		return nil, err
	}
	// The state machine rejects a used token, unless this request is a retry of the one that used it.
	use := &state.UseNodeToken{Name: node, Hash: hash, Issued: issued}
	result, err := r.Propose(ctx, core, r.NewAuditedEnvelope(core, use, new(service.CommandLine).Add("join", node, "from", req.From).String()))
	switch {
	case err != nil:
		return nil, err
	case result.Code != state.OK:
		return nil, api.Denied(result.Text)
	}
	snap, err := core.WaitIndex(ctx, r.Index)
	if err != nil {
		return nil, err
	}
	n := snap.NodeWithToken(node, hash)
	if n == nil {
		return nil, api.Denied(fmt.Sprintf("the token has expired: node %s is no longer powering up", node))
	}
	subject.Issued = n.Power.CertifiedAt // that of the first try, so that a retry cannot escape a revocation
	reply, err := certify(core, req, subject)
	if err != nil {
		return nil, err
	}
	addHostSettings(reply, node, snap.Cluster().Source, core.Controllers())
	return reply, nil
}
