package nodes

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"muster/api"
	"muster/conf/settings"
	"muster/ctld/service"
	"muster/internal/hostlist"
	"muster/partition"
	"muster/state"
)

// isPowerState reports whether a state of nodeStates powers nodes up or down.
func isPowerState(name string) bool { return strings.HasPrefix(name, "POWER_") }

// noPowerProgramsError returns the error for a power request to a cluster without power programs.
func noPowerProgramsError() error {
	return api.Reject(api.ErrInvalid, api.CodePowerAction).WithPrefix(service.UpdateErrorPrefix).
		WithHint("set suspend_program and resume_program in [power] of cluster.toml")
}

// parseHosts parses NodeAddr= or NodeHostname=, a hostlist expression of host names or IP addresses.
func parseHosts(p api.Pair) ([]string, error) {
	hosts, err := parseInstances(p)
	isInvalid := func(r rune) bool { return !strings.ContainsRune(hostCharacters, r) }
	if slices.ContainsFunc(hosts, func(host string) bool { return strings.ContainsFunc(host, isInvalid) }) {
		return nil, service.InvalidValueError(p)
	}
	return hosts, err
}

const hostCharacters = "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ-_.:"

// updateExclusions implements scontrol update of SuspendExcNodes, SuspendExcParts and
// SuspendExcStates.
func updateExclusions(ctx context.Context, core service.Core, r *service.Request, req *api.UpdateRequest) (*api.ChangeReply, error) {
	if !r.IsAdministrator(core.Snapshot()) {
		return nil, api.Reject(api.ErrDenied, api.CodeInvalidUser).WithPrefix(service.UpdateErrorPrefix)
	}
	snap := core.Snapshot()
	cmd := &state.SetSuspendExclusions{Old: snap.Cluster().Power.Exclusions, New: snap.Cluster().Power.Exclusions}
	cmdline := new(service.CommandLine).Add("scontrol", "update")
	for _, p := range req.Pairs {
		if err := setExclusion(snap, &cmd.New, p); err != nil {
			return nil, err
		}
		cmdline.Add(p.Name + p.Op + "=" + p.Value)
	}
	result, err := r.Propose(ctx, core, r.NewAuditedEnvelope(core, cmd, cmdline.String()))
	switch {
	case err != nil:
		return nil, err
	case result.Code == state.Conflict:
		return nil, api.Errorf(api.ErrBusy, "%s", result.Text)
	case result.Code != state.OK:
		return nil, service.ResultError(result)
	}
	return &api.ChangeReply{}, nil
}

// maxExclusionLen bounds the length of SuspendExcNodes in bytes.
const maxExclusionLen = 64 << 10

// setExclusion applies one assignment with =, += or -= to e.
func setExclusion(snap *state.Snapshot, e *partition.SuspendExclusions, p api.Pair) error {
	if len(p.Value)+len(e.Nodes) > maxExclusionLen && p.Op == "+" || len(p.Value) > maxExclusionLen {
		return service.InvalidValueError(api.Pair{Name: p.Name, Value: "too long"})
	}
	invalid := func(code api.Code, err error) error {
		return api.Reject(api.ErrInvalid, code).WithPrefix(service.UpdateErrorPrefix).WithHint(err.Error())
	}
	names := strings.FieldsFunc(p.Value, func(r rune) bool { return r == ',' })
	switch p.Name {
	case "SuspendExcNodes":
		nodes, err := updateExcludedNodes(snap, e.Nodes, p)
		if err != nil {
			return invalid(api.CodeNodeName, err)
		}
		e.Nodes = nodes
		return nil
	case "SuspendExcParts":
		for _, name := range names {
			if p.Op != "-" && snap.Partition(name) == nil {
				return invalid(api.CodePartition, fmt.Errorf("partition %q does not exist", name))
			}
		}
		return service.UpdateList(&e.Partitions, p)
	case "SuspendExcStates":
		for i, name := range names {
			full, err := partition.ParseSuspendExcState(name)
			if err != nil {
				return invalid(api.CodeNodeState, err)
			}
			names[i] = full
		}
		p.Value = strings.Join(names, ",")
		return service.UpdateList(&e.States, p)
	}
	return service.InvalidValueError(p)
}

// updateExcludedNodes returns the value of SuspendExcNodes after the assignment p. As in Slurm, a value
// with counts can only be replaced as a whole.
func updateExcludedNodes(snap *state.Snapshot, current string, p api.Pair) (string, error) {
	entries, err := partition.ParseNodeExclusions(p.Value)
	if err != nil {
		return "", err
	}
	given := map[string]bool{}
	for _, entry := range entries {
		for _, name := range entry.Names {
			isKnown := snap.NodeByName(name) != nil || snap.Cluster().NodeSet(name) != nil || strings.EqualFold(name, settings.AllNodes)
			if !isKnown && p.Op != "-" {
				return "", fmt.Errorf("%q is neither a node nor a node set", name)
			}
			given[name] = true
		}
	}
	if p.Op == "" {
		return p.Value, nil
	}
	if strings.Contains(current+p.Value, ":") {
		return "", fmt.Errorf("%s= does not work with counts; set the whole value with SuspendExcNodes=", p.Op)
	}
	names, err := hostlist.Expand(current)
	if err != nil {
		return "", err
	}
	names = slices.DeleteFunc(names, func(name string) bool { return given[name] })
	if p.Op == "+" {
		names = slices.AppendSeq(names, maps.Keys(given))
	}
	hostlist.Sort(names)
	return hostlist.Compress(names), nil
}
