package hosts

import (
	"cmp"
	"context"

	"muster/api"
	"muster/ctld/nodes/nodecmd"
	"muster/ctld/service"
)

// recordBundle serves muster doctor --bundle, for operators and for root on the node itself.
func recordBundle(ctx context.Context, core service.Core, r *service.Request, request *api.BundleRequest) (*api.BundleReply, error) {
	snap := core.Snapshot()
	name := cmp.Or(request.Node, r.Caller.RootOf, r.Caller.Host)
	if !r.IsOperator(snap) && (r.Caller.RootOf == "" || name != r.Caller.RootOf) {
		return nil, api.Errorf(api.ErrDenied, "only operators, and root on the node itself, may record the bundle of a node")
	}
	if snap.NodeByName(name) == nil {
		return nil, api.Errorf(api.ErrNotFound, "%.64q is not a compute node of this cluster; name one with --node", name)
	}
	bundle, err := nodecmd.RecordBundle().Send(ctx, core, name)
	if err != nil {
		return nil, err
	}
	return &api.BundleReply{Node: name, JSON: bundle}, nil
}
