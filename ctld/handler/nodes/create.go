package nodes

import (
	"context"
	"strings"

	"muster/api"
	"muster/conf"
	"muster/ctld/service"
	"muster/internal/hostlist"
	"muster/state"
)

// textCreateNode is the prefix that scontrol prints before the reason why nodes were not created.
const textCreateNode = "Error creating node(s): "

// createNodes implements scontrol create NodeName=.
func createNodes(ctx context.Context, core service.Core, r *service.Request, req *api.UpdateRequest) (*api.ChangeReply, error) {
	snap := core.Snapshot()
	if !r.IsAdministrator(snap) {
		return nil, api.Reject(api.ErrDenied, api.CodeDenied).WithPrefix(textCreateNode)
	}
	var params []conf.NodeParameter
	nodeState := ""
	for _, p := range req.Pairs {
		if p.Op != "" {
			return nil, api.Invalid(textCreateNode + service.InvalidValueError(p).Error())
		}
		if strings.EqualFold(p.Name, "State") {
			nodeState = strings.ToUpper(p.Value)
		}
		params = append(params, conf.NodeParameter{Name: p.Name, Value: p.Value})
	}
	if nodeState != "FUTURE" && nodeState != "CLOUD" {
		return nil, api.Reject(api.ErrInvalid, api.CodeNodeState).WithPrefix("Only State=FUTURE, CLOUD, or EXTERNAL allowed for nodes created by scontrol\n" + textCreateNode).
			WithHint("use State=FUTURE or State=CLOUD")
	}
	definer, err := conf.NewNodeDefiner(snap.Cluster().Source)
	if err != nil {
		return nil, api.Errorf(api.ErrInternal, "%s%v", textCreateNode, err)
	}
	nodes, err := definer.Create(params)
	if err != nil {
		return nil, api.Invalid(textCreateNode + err.Error())
	}
	result, err := r.Propose(ctx, core, r.NewAuditedEnvelope(core, &state.CreateNodes{Nodes: nodes}, service.DescribeUpdate(req)))
	if err != nil {
		return nil, err
	}
	switch result.Code {
	case state.OK:
		return &api.ChangeReply{}, nil
	case state.Exists:
		return nil, &api.Error{Kind: api.ErrState, Text: textCreateNode + "Node already exists in the node table", Hint: result.Text}
	case state.TooLarge:
		return nil, &api.Error{Kind: api.ErrState, Text: textCreateNode + "Unable to add node, node table is full", Hint: result.Text}
	}
	return nil, api.Invalid(textCreateNode + result.Text)
}

// deleteNodes implements scontrol delete NodeName=. As in Slurm, it deletes as many of the nodes as
// possible, and fails if any remain.
func deleteNodes(ctx context.Context, core service.Core, r *service.Request, req *api.UpdateRequest) (*api.ChangeReply, error) {
	snap := core.Snapshot()
	if !r.IsAdministrator(snap) {
		return nil, api.Reject(api.ErrDenied, api.CodeDenied)
	}
	names, err := namesToDelete(snap, req.Pairs)
	if err != nil || len(names) == 0 {
		return nil, api.Reject(api.ErrInvalid, api.CodeNodeName)
	}
	_, isRetry := r.PriorResult(core, r.CommandID(0))
	cmd := new(state.DeleteNodes)
	var remaining []string
	var obstacle state.Result
	for _, name := range names {
		result := snap.CheckNodeDeletion(name)
		switch {
		case result.Code == state.OK:
			cmd.Names = append(cmd.Names, name)
		case result.Code != state.NoSuchNode || !isRetry:
			remaining = append(remaining, name)
			obstacle = result
		}
	}
	if len(cmd.Names) > 0 {
		cmd.RevokeThrough = core.Authority().WallClock()
		result, err := r.Propose(ctx, core, r.NewAuditedEnvelope(core, cmd, service.DescribeUpdate(req)))
		if err != nil {
			return nil, err
		}
		if result.Code != state.OK {
			return nil, deletionError(names, result)
		}
	}
	if len(remaining) > 0 {
		return nil, deletionError(remaining, obstacle)
	}
	return &api.ChangeReply{}, nil
}

// namesToDelete expands the node lists of a request, which may name node sets. The nodes need not
// exist.
func namesToDelete(snap *state.Snapshot, pairs []api.Pair) ([]string, error) {
	var names []string
	for _, p := range pairs {
		selector, err := snap.Cluster().NodeSelector(p.Value)
		if err != nil {
			return nil, err
		}
		names = append(names, selector.Select(snap.Nodes())...)
	}
	return names, nil
}

// deletionError returns Slurm's error for nodes that were not deleted. obstacle is the reason for one
// of them.
func deletionError(names []string, obstacle state.Result) error {
	e := api.Reject(api.ErrState, api.CodeNodeState)
	switch obstacle.Code {
	case state.NoSuchNode:
		e = api.Reject(api.ErrInvalid, api.CodeNodeName)
	case state.InUse:
		e = api.Reject(api.ErrState, api.CodeNodesBusy)
	}
	return e.WithHint("failed to delete nodes " + hostlist.Compress(names) + ": " + obstacle.Text)
}
