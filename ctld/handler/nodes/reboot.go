package nodes

import (
	"context"
	"slices"

	"muster/api"
	"muster/ctld/service"
	"muster/internal/hostlist"
	"muster/state"
)

// rebootNodes implements scontrol reboot. Each node reboots once it has no jobs.
func rebootNodes(ctx context.Context, core service.Core, r *service.Request, req *api.UpdateRequest) (*api.ChangeReply, error) {
	snap := core.Snapshot()
	if !r.IsAdministrator(snap) {
		return nil, api.Reject(api.ErrDenied, api.CodeInvalidUser).WithPrefix(textReboot)
	}
	if snap.Cluster().Programs.Reboot == "" {
		return nil, service.NoRebootProgramError()
	}
	cmd := &state.Reboot{}
	var names []string
	for _, p := range req.Pairs {
		if len(p.Value) > service.MaxTextLen {
			return nil, service.InvalidValueError(api.Pair{Name: p.Name, Value: "too long"})
		}
		switch p.Name {
		case "NodeName":
			list, err := service.ExpandNodes(snap, p.Value)
			if err != nil {
				return nil, err
			}
			names = append(names, list...)
		case "ASAP":
			cmd.ASAP = true
		case "FORCE":
			cmd.Force = true
		case "Reason":
			cmd.Reason = p.Value
		case "NextState":
			cmd.Down = p.Value == "DOWN"
			cmd.Resume = p.Value == "RESUME"
			if !cmd.Down && !cmd.Resume {
				return nil, service.InvalidValueError(p)
			}
		default:
			return nil, service.InvalidValueError(p)
		}
	}
	// A request that includes nodes in service is a sweep, which must not return a node that waits for a repair.
	cmd.SparesDrained = snap.Version() >= 2 && slices.ContainsFunc(names, func(name string) bool { return !snap.NodeByName(name).IsDrainedApartFromReboot() })
	var skipped, drained []string
	for _, name := range names {
		n := snap.NodeByName(name)
		if !state.CanReboot(n, cmd.Force) {
			skipped = append(skipped, name)
			continue
		}
		cmd.Names = append(cmd.Names, name)
		if cmd.KeepsDrain(n) && (cmd.Resume || cmd.Reason != "") {
			drained = append(drained, name)
		}
	}
	reply := &api.ChangeReply{}
	if len(skipped) > 0 {
		slices.Sort(skipped)
		reply.Failures = []api.Failure{{UsageError: true, Text: "Skipping reboot of nodes " + hostlist.Compress(skipped) + " due to current node state."}}
	}
	if len(drained) > 0 {
		hostlist.Sort(drained)
		reply.Output = "Nodes " + hostlist.Compress(drained) +
			" were already drained. They will reboot, but keep their reason and stay out of service until scontrol update State=RESUME."
	}
	if len(cmd.Names) > 0 {
		result, err := r.Propose(ctx, core, r.NewAuditedEnvelope(core, cmd, describeReboot(req)))
		if err != nil {
			return nil, err
		}
		if result.Code != state.OK {
			return nil, service.Rejection(result.Code, result.Text).WithPrefix(textReboot)
		}
	}
	return reply, nil
}

// textReboot is the prefix that scontrol prints before the reason why a reboot was rejected.
const textReboot = "scontrol_reboot_nodes error: "

// describeReboot formats a reboot request as a scontrol command line for the audit log.
func describeReboot(req *api.UpdateRequest) string {
	cmdline := new(service.CommandLine).Add("scontrol", "reboot")
	for _, p := range req.Pairs {
		switch p.Name {
		case "ASAP", "FORCE":
			cmdline.Add(p.Name)
		case "NodeName":
			cmdline.Add(p.Value)
		default:
			cmdline.Add(p.Name + "=" + p.Value)
		}
	}
	return cmdline.String()
}
