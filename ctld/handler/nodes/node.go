package nodes

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/ctld/service"
	"muster/gres"
	"muster/internal/hostlist"
	"muster/partition"
	"muster/state"
)

// nodeStates lists the states that an administrator can set. Any prefix of at least three letters
// is accepted, and means the first state that it matches.
var nodeStates = []string{
	"CANCEL_REBOOT", "DOWN", "DRAIN", "FAIL", "FENCED", "FUTURE", "IDLE", "RESUME", "UNDRAIN",
	"POWER_DOWN", "POWER_DOWN_ASAP", "POWER_DOWN_FORCE", "POWER_UP", "POWER_UP_FORCE",
}

// updateNode handles node.update: scontrol update, create, delete and reboot of nodes. It requires
// administrator rights, except for drainOrResume.
func updateNode(ctx context.Context, core service.Core, r *service.Request, req *api.UpdateRequest) (*api.ChangeReply, error) {
	switch req.Action {
	case "create":
		return createNodes(ctx, core, r, req)
	case "delete":
		return deleteNodes(ctx, core, r, req)
	case "reboot":
		return rebootNodes(ctx, core, r, req)
	case "exclude":
		return updateExclusions(ctx, core, r, req)
	case "drain", "resume":
		return drainOrResume(ctx, core, r, req)
	}
	names, fields := service.SplitTargetPair(req.Pairs, "NodeName")
	cmd := &state.UpdateNodes{}
	for _, p := range fields {
		if err := setNodeField(cmd, p); err != nil {
			return nil, err
		}
	}
	if !r.IsAdministrator(core.Snapshot()) {
		return nil, api.Reject(api.ErrDenied, api.CodeInvalidUser).WithPrefix(service.UpdateErrorPrefix)
	}
	needsReason := cmd.State == "DOWN" || cmd.State == "DRAIN" || cmd.State == "FAIL"
	if needsReason && (cmd.Reason == nil || *cmd.Reason == "") {
		return nil, api.Invalid("You must specify a reason when DOWNING or DRAINING a node. Request denied")
	}
	snap := core.Snapshot()
	for _, list := range names {
		expanded, err := service.ExpandNodes(snap, list)
		if err != nil {
			return nil, err
		}
		cmd.Names = append(cmd.Names, expanded...)
	}
	if len(cmd.Names) == 0 || len(fields) == 0 {
		return nil, api.Invalid("No changes specified")
	}
	if err := checkNodeValues(snap, cmd); err != nil {
		return nil, err
	}
	var refusal error // reported after the other nodes have been resumed, as in Slurm
	if cmd.State == "RESUME" || cmd.State == "IDLE" {
		rechecked := service.RecheckDrained(ctx, core, cmd.Names)
		if !slices.ContainsFunc(cmd.Names, func(name string) bool { return rechecked.NodeByName(name) == nil }) {
			snap = rechecked
		}
		refusal = skipUnresumable(snap, cmd)
	}
	if len(cmd.Names) == 0 {
		return nil, refusal
	}
	if cmd.State == "RESUME" && !slices.ContainsFunc(cmd.Names, func(name string) bool { return canResume(snap.NodeByName(name)) }) {
		if refusal != nil {
			return nil, refusal
		}
		return nil, api.Reject(api.ErrInvalid, api.CodeNodeTransition).WithPrefix(service.UpdateErrorPrefix)
	}
	result, err := r.Propose(ctx, core, r.NewAuditedEnvelope(core, cmd, service.DescribeUpdate(req)))
	if err != nil {
		return nil, err
	}
	if result.Code != state.OK {
		return nil, service.Rejection(result.Code, result.Text).WithPrefix(service.UpdateErrorPrefix)
	}
	if refusal != nil {
		return nil, refusal
	}
	return &api.ChangeReply{}, nil
}

// checkNodeValues checks the values of cmd that depend on its nodes.
func checkNodeValues(snap *state.Snapshot, cmd *state.UpdateNodes) error {
	if isPowerState(cmd.State) && !snap.Cluster().Power.IsEnabled() {
		return noPowerProgramsError()
	}
	for _, values := range [][]string{cmd.InstanceIDs, cmd.InstanceTypes, cmd.Addresses, cmd.HostNames} {
		if len(values) > 1 && len(values) != len(cmd.Names) {
			return api.Reject(api.ErrInvalid, api.CodeNodeName).WithPrefix(service.UpdateErrorPrefix).
				WithHint(fmt.Sprintf("%d values for %d nodes; give one for all nodes or one for each", len(values), len(cmd.Names)))
		}
	}
	if !cmd.SetGRES {
		return nil
	}
	for _, name := range cmd.Names {
		if _, err := snap.NodeByName(name).FullGRES().Resize(cmd.GRES); err != nil {
			return invalidGRESError(err)
		}
	}
	return nil
}

// invalidGRESError returns Slurm's error for a node's GRES, with the reason in err as its hint.
func invalidGRESError(err error) error {
	return api.Reject(api.ErrInvalid, api.CodeGRES).WithPrefix(service.UpdateErrorPrefix).WithCause(err)
}

// parseNodeGRES parses Gres=. It ignores no_consume, which only cluster.toml can change.
func parseNodeGRES(value string) (gres.Spec, error) {
	items := strings.Split(value, ",")
	for i := range items {
		items[i], _ = gres.CutNoConsume(items[i])
	}
	spec, err := gres.ParseSpec(strings.Join(items, ","))
	if err != nil {
		return nil, invalidGRESError(err)
	}
	if slices.ContainsFunc(spec, func(it gres.Item) bool { return it.Count >= maxGRESCount }) {
		return nil, invalidGRESError(fmt.Errorf("a GRES count must be less than %d", uint64(maxGRESCount)))
	}
	return spec, nil
}

// maxGRESCount bounds a node's count of one GRES, as in cluster.toml, so that totals cannot
// overflow.
const maxGRESCount = 1 << 44

// parseInstances parses InstanceId= or InstanceType=, a hostlist expression. An empty value clears
// the field.
func parseInstances(p api.Pair) ([]string, error) {
	if p.Value == "" {
		return []string{""}, nil
	}
	values, err := hostlist.Expand(p.Value)
	if err != nil {
		return nil, service.InvalidValueError(p)
	}
	return values, nil
}

// parseCPUBind parses CpuBind= of a node or partition and returns it as Slurm displays it. "off"
// yields "".
func parseCPUBind(p api.Pair) (string, error) {
	switch word := strings.TrimSuffix(strings.ToLower(p.Value), "s"); word {
	case "socket", "ldom", "core", "thread":
		return word + "s", nil
	case "no", "none":
		return "none", nil
	case "off", "":
		return "", nil
	}
	return "", api.Invalid("scontrol: error: Invalid input cpubind=" + p.Value)
}

// canResume reports whether a node is out of service in a way that State=RESUME clears.
func canResume(n *partition.Node) bool {
	return n.State != partition.NodeUp || n.Reason != "" || n.Flags&(partition.NodeDrain|partition.NodeFail|partition.NodeMaint|partition.NodeRebootRequested|partition.NodeInvalidReg|partition.NodePoweringDown) != 0
}

// setNodeField applies one Name=Value assignment to cmd.
func setNodeField(cmd *state.UpdateNodes, p api.Pair) error {
	value := p.Value
	if len(value) > service.MaxTextLen {
		return service.InvalidValueError(api.Pair{Name: p.Name, Value: "too long"})
	}
	if p.Op != "" {
		return api.Invalid("Option " + p.Name + " does not accept [+|-]= syntax")
	}
	var err error
	switch p.Name {
	case "State":
		word, ok := parseNodeState(value)
		if !ok {
			return api.Invalid("Invalid input: state=" + value + "\nRequest aborted\n" +
				"Valid states are: NoResp DRAIN FAIL FUTURE RESUME POWER_DOWN POWER_UP UNDRAIN\n" +
				"Not all states are valid given a node's prior state")
		}
		cmd.State = word
	case "Reason":
		cmd.Reason = &value
	case "Comment":
		cmd.Comment = &value
	case "Extra":
		cmd.Extra = &value
	case "Gres":
		cmd.SetGRES = true
		cmd.GRES, err = parseNodeGRES(value)
	case "CpuBind":
		value, err = parseCPUBind(p)
		cmd.CPUBind = &value
	case "InstanceId":
		cmd.InstanceIDs, err = parseInstances(p)
	case "InstanceType":
		cmd.InstanceTypes, err = parseInstances(p)
	case "NodeAddr":
		cmd.Addresses, err = parseHosts(p)
	case "NodeHostname":
		cmd.HostNames, err = parseHosts(p)
	case "Weight":
		n, err := strconv.ParseUint(value, 10, 32)
		if err != nil {
			return api.Invalid("scontrol: error: Invalid value weight=" + value + " for Weight")
		}
		weight := uint32(n)
		cmd.Weight = &weight
	case "Features", "ActiveFeatures":
		list := strings.FieldsFunc(value, func(r rune) bool { return r == ',' })
		switch active := p.Name == "ActiveFeatures"; {
		case active && cmd.SetFeatures:
			cmd.SetActive = true
			cmd.Active = list
		case !active && cmd.SetActive:
			cmd.SetFeatures = true
			cmd.Active = cmd.Features
			cmd.Features = list
		default:
			cmd.SetActive = active
			cmd.SetFeatures = !active
			cmd.Features = list
		}
	default:
		return api.Invalid("Update of this parameter is not supported: " + p.Name + "=" + value + "\nRequest aborted")
	}
	return err
}

// parseNodeState returns the state that word abbreviates.
func parseNodeState(word string) (string, bool) {
	word = strings.ToUpper(word)
	for _, s := range nodeStates {
		if s == word || len(word) >= 3 && strings.HasPrefix(s, word) {
			return s, true
		}
	}
	return "", false
}
