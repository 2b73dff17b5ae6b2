package nodes

import (
	"context"
	"slices"
	"strings"

	"muster/api"
	"muster/ctld/service"
	"muster/partition"
	"muster/state"
)

// drainOrResume handles the actions "drain" and "resume" of the REST API. Each takes a hostlist as
// NodeName, and "drain" also a Reason. Unlike scontrol update, which follows Slurm in requiring an
// administrator, they are open to operators, who can already reserve any node for maintenance.
func drainOrResume(ctx context.Context, core service.Core, r *service.Request, req *api.UpdateRequest) (*api.ChangeReply, error) {
	snap := core.Snapshot()
	if !r.IsOperator(snap) {
		return nil, api.Errorf(api.ErrDenied, "only operators and administrators may %s a node", req.Action)
	}
	name := pairValue(req.Pairs, "NodeName")
	nodes, err := service.FindNodes(snap, name)
	if err != nil {
		return nil, err
	}
	cmd := &state.UpdateNodes{State: strings.ToUpper(req.Action)}
	for _, n := range nodes {
		if req.Action == "resume" && n.State == partition.NodeFuture {
			return nil, api.Errorf(api.ErrState, "node %s is FUTURE; an administrator can add it to the cluster with scontrol update", n.Name)
		}
		cmd.Names = append(cmd.Names, n.Name)
	}
	slices.Sort(cmd.Names)
	if req.Action == "drain" {
		reason := strings.TrimSpace(pairValue(req.Pairs, "Reason"))
		if reason == "" || len(reason) > service.MaxTextLen {
			return nil, api.Errorf(api.ErrInvalid, "draining node %s requires a reason of 1 to %d bytes", name, service.MaxTextLen)
		}
		cmd.Reason = &reason
	}
	request := new(service.CommandLine).Add(req.Action).Pairs(req.Pairs).String()
	result, err := r.Propose(ctx, core, r.NewAuditedEnvelope(core, cmd, request))
	if err != nil {
		return nil, err
	}
	if result.Code != state.OK {
		return nil, api.Errorf(api.ErrState, "%s node %s: %s", req.Action, name, service.Rejection(result.Code, result.Text).Text)
	}
	return &api.ChangeReply{}, nil
}

// pairValue returns the value of the first assignment to name, or "" if there is none.
func pairValue(pairs []api.Pair, name string) string {
	i := slices.IndexFunc(pairs, func(p api.Pair) bool { return p.Name == name })
	if i < 0 {
		return ""
	}
	return pairs[i].Value
}
