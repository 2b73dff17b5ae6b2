package nodes

import (
	"context"
	"fmt"
	"slices"

	"muster/api"
	"muster/ctld/service"
	"muster/health"
	"muster/internal/hostlist"
	"muster/partition"
	"muster/state"
)

// clearHealth serves muster health clear. It requires operator rights.
func clearHealth(ctx context.Context, core service.Core, r *service.Request, req *api.ClearHealthRequest) (*api.ClearHealthReply, error) {
	snap := core.Snapshot()
	names, err := selectConditions(snap, r, req.Nodes, req.Check)
	if err != nil {
		return nil, err
	}
	cmd := &state.ClearHealth{Check: health.Check(req.Check), Device: req.Device}
	var polled []string
	for _, name := range names {
		status := snap.NodeByName(name).Health
		hasLatched := status.Any(func(c *health.Condition) bool { return cmd.Selects(c) && c.Owner != health.OwnerProbe })
		if hasLatched || len(cmd.WaivedTests(status)) > 0 {
			cmd.Names = append(cmd.Names, name)
		}
		if status.Any(func(c *health.Condition) bool { return cmd.Selects(c) && c.Owner == health.OwnerProbe && c.Blocks() }) {
			polled = append(polled, name)
		}
	}
	if len(cmd.Names) > 0 {
		line := conditionCommandLine("clear", req.Nodes, req.Check, req.Device)
		if err := proposeAudited(ctx, core, r, cmd, line); err != nil {
			return nil, err
		}
	}
	return &api.ClearHealthReply{Cleared: hostlist.Compress(cmd.Names), Polled: hostlist.Compress(polled)}, nil
}

// overrideHealth serves muster health override. It requires operator rights.
func overrideHealth(ctx context.Context, core service.Core, r *service.Request, req *api.OverrideHealthRequest) (*api.OverrideHealthReply, error) {
	snap := core.Snapshot()
	names, err := selectConditions(snap, r, req.Nodes, req.Check)
	if err != nil {
		return nil, err
	}
	cmd := &state.OverrideHealth{Check: health.Check(req.Check), Device: req.Device, Cancel: req.Cancel}
	cmd.Names = slices.DeleteFunc(names, func(name string) bool { return !snap.NodeByName(name).Health.Any(cmd.Changes) })
	if len(cmd.Names) > 0 {
		line := conditionCommandLine("override", req.Nodes, req.Check, req.Device)
		if req.Cancel {
			line.Add("--cancel")
		}
		if err := proposeAudited(ctx, core, r, cmd, line); err != nil {
			return nil, err
		}
	}
	return &api.OverrideHealthReply{Changed: hostlist.Compress(cmd.Names)}, nil
}

// selectConditions validates a request to change conditions, and returns the names of its nodes.
func selectConditions(snap *state.Snapshot, r *service.Request, nodes, check string) ([]string, error) {
	if !r.IsOperator(snap) {
		return nil, api.Reject(api.ErrDenied, api.CodeDenied).WithHint("only operators and administrators may clear or override health conditions")
	}
	if check != "" && !slices.Contains(health.Checks(), health.Check(check)) {
		return nil, api.Errorf(api.ErrInvalid, "unknown check %.64q; the checks are %v", check, health.Checks())
	}
	return service.ExpandHealthNodes(snap, nodes)
}

// conditionCommandLine returns a request to change conditions as the audit log shows it.
func conditionCommandLine(verb, nodes, check, device string) *service.CommandLine {
	line := new(service.CommandLine).Add("muster", "health", verb, nodes)
	if check != "" {
		line.Add("--check", check)
	}
	if device != "" {
		line.Add("--device", device)
	}
	return line
}

// resetBreaker serves muster health breaker close and apply. It requires administrator rights.
func resetBreaker(ctx context.Context, core service.Core, r *service.Request, req *api.BreakerRequest) (*api.BreakerReply, error) {
	snap := core.Snapshot()
	if !r.IsAdministrator(snap) {
		return nil, api.Reject(api.ErrDenied, api.CodeDenied).WithHint("only administrators may override the circuit breaker")
	}
	cmd := &state.ResetBreaker{Close: req.Close}
	line := new(service.CommandLine).Add("muster", "health", "breaker")
	if req.Close {
		line.Add("close")
	}
	if req.Apply != "" {
		names, err := service.ExpandHealthNodes(snap, req.Apply)
		if err != nil {
			return nil, err
		}
		cmd.Apply = slices.DeleteFunc(names, func(name string) bool { return !snap.NodeByName(name).Health.Any(state.IsWithheldByBreaker) })
		line.Add("apply", req.Apply)
	}
	if cmd.Close || len(cmd.Apply) > 0 {
		if err := proposeAudited(ctx, core, r, cmd, line); err != nil {
			return nil, err
		}
	}
	return &api.BreakerReply{Applied: hostlist.Compress(cmd.Apply)}, nil
}

func proposeAudited(ctx context.Context, core service.Core, r *service.Request, cmd state.Command, line *service.CommandLine) error {
	result, err := r.Propose(ctx, core, r.NewAuditedEnvelope(core, cmd, line.String()))
	if err != nil {
		return err
	}
	return service.ResultError(result)
}

// resumeObstacle returns why State=RESUME cannot return a node to service and what to do about it, or
// "" if it can.
func resumeObstacle(n *partition.Node) string {
	if n.Flags&partition.NodeInvalidReg != 0 {
		cause := ""
		if n.ReasonCause == partition.CauseProblem {
			cause = " (" + n.Reason + ")"
		}
		return fmt.Sprintf("the registration of node %s is invalid%s; it returns by itself once the cause is gone, but after a change of hardware "+
			"restart its daemon or correct cluster.toml. "+
			"State=UNDRAIN removes only a drain", n.Name, cause)
	}
	if canResume(n) {
		n = withoutPendingTests(n) // they cannot run before the node is resumed
	}
	isBlocked := n.BlockedByHealth() || n.WithHealth() != n && !canResume(n)
	if !isBlocked {
		return ""
	}
	remedy := "see muster health " + n.Name
	if worst := n.Health.Worst(); worst != nil && worst.Blocks() {
		remedy = "it returns by itself once the fault is gone, or with muster health override " + n.Name
		if worst.Owner != health.OwnerProbe {
			remedy = "once it is repaired, run muster health clear " + n.Name
		}
	}
	return fmt.Sprintf("node %s has a health condition (%s); %s. State=UNDRAIN removes only a drain", n.Name, conditionReason(n), remedy)
}

// withoutPendingTests returns n as it would be if it had no tests to run after a repair.
func withoutPendingTests(n *partition.Node) *partition.Node {
	if n.Health == nil {
		return n
	}
	status := *n.Health
	status.PendingTests = nil
	tested := *n
	tested.Health = &status
	return &tested
}

// conditionReason returns the reason that n would show if only its health kept it out of service.
func conditionReason(n *partition.Node) string {
	return (&partition.Node{Health: n.Health}).WithHealth().Reason
}

// skipUnresumable removes the nodes that cannot be returned to service from a command that resumes
// nodes. It returns the error to report for them, or nil if there are none.
func skipUnresumable(snap *state.Snapshot, cmd *state.UpdateNodes) error {
	var skipped []string
	var hint string
	var kept []string
	for _, name := range cmd.Names {
		obstacle := resumeObstacle(snap.NodeByName(name))
		switch {
		case obstacle == "":
			kept = append(kept, name)
			continue
		case hint == "":
			hint = obstacle
		}
		skipped = append(skipped, name)
	}
	if len(skipped) == 0 {
		return nil
	}
	if len(cmd.Names) > 1 {
		hint = "not resumed: " + hostlist.Compress(skipped) + "; " + hint
	}
	cmd.Names = kept
	if len(cmd.InstanceIDs) > 1 || len(cmd.InstanceTypes) > 1 {
		cmd.Names = nil // the values would no longer line up with the nodes
	}
	return api.Reject(api.ErrState, api.CodeNodeTransition).WithPrefix(service.UpdateErrorPrefix).WithHint(hint)
}
