package service

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/ctld/nodes/nodecmd"
	"muster/gres"
	"muster/internal/hostlist"
	"muster/job"
	"muster/partition"
	"muster/slurm"
	"muster/state"
)

// UpdateErrorPrefix is the prefix that scontrol prints before the reason why an update was
// rejected.
const UpdateErrorPrefix = "slurm_update error: "

// DescribeUpdate formats req as a scontrol command line for the audit log.
func DescribeUpdate(req *api.UpdateRequest) string {
	return new(CommandLine).Add("scontrol", req.Action).Pairs(req.Pairs).String()
}

// InvalidValueError returns Slurm's error for an invalid value in a Name=Value assignment.
func InvalidValueError(p api.Pair) error {
	return api.Invalid("Invalid " + p.Name + " value: " + p.Value)
}

// SplitTargetPair separates the assignments that select the objects to update, such as JobId=1,2,
// from the rest. targets holds the comma-separated values of all pairs with the given name.
func SplitTargetPair(pairs []api.Pair, name string) (targets []string, rest []api.Pair) {
	for _, p := range pairs {
		if p.Name == name {
			targets = append(targets, slurm.SplitOutsideBrackets(strings.Trim(p.Value, ","), ',')...)
		} else {
			rest = append(rest, p)
		}
	}
	return targets, rest
}

// ResolveNodes expands a hostlist expression, or ALL, into node names. It returns an error if the
// expression is malformed or names an unknown node.
func ResolveNodes(snap *state.Snapshot, list string) ([]string, error) {
	selector, err := snap.Cluster().NodeSelector(list)
	if err != nil {
		return nil, api.Reject(api.ErrInvalid, api.CodeNodeName).WithHint(err.Error())
	}
	for _, n := range selector.Names {
		if snap.NodeByName(n) == nil {
			return nil, api.Reject(api.ErrNotFound, api.CodeNodeName).
				WithHint(fmt.Sprintf("node %q does not exist; list nodes with sinfo -N", n))
		}
	}
	if len(selector.Sets) == 0 && !selector.All {
		return hostlist.Expand(list) // with repeated names, which some updates pair with values
	}
	return selector.Select(snap.Nodes()), nil
}

// ExpandNodes is like ResolveNodes for scontrol update, whose errors have UpdateErrorPrefix.
func ExpandNodes(snap *state.Snapshot, list string) ([]string, error) {
	names, err := ResolveNodes(snap, list)
	if e, ok := errors.AsType[*api.Error](err); ok {
		return nil, e.WithPrefix(UpdateErrorPrefix)
	}
	return names, err
}

// FindNodes returns the nodes of a hostlist, each once. Unlike ResolveNodes, it accepts only their names.
func FindNodes(snap *state.Snapshot, list string) ([]*partition.Node, error) {
	names, err := hostlist.Expand(list)
	if err != nil || len(names) == 0 {
		return nil, api.Errorf(api.ErrInvalid, "invalid node list %.64q; want names such as n[1-4],n7", list)
	}
	var nodes []*partition.Node
	isListed := map[string]bool{}
	for _, name := range names {
		n := snap.NodeByName(name)
		if n == nil {
			return nil, api.Errorf(api.ErrNotFound, "node %.64q does not exist in this cluster", name)
		}
		if !isListed[name] {
			isListed[name] = true
			nodes = append(nodes, n)
		}
	}
	return nodes, nil
}

// ExpandHealthNodes is like ResolveNodes for muster health, whose errors do not follow Slurm's.
func ExpandHealthNodes(snap *state.Snapshot, list string) ([]string, error) {
	names, err := ResolveNodes(snap, list)
	if e, ok := errors.AsType[*api.Error](err); ok {
		return nil, &api.Error{Kind: e.Kind, Text: e.Hint}
	}
	return names, err
}

// UpdateList applies an assignment of comma-separated names to list: = replaces the list, += adds
// the names and -= removes them. It never modifies the original backing array.
func UpdateList(list *[]string, f api.Pair) error {
	names := strings.FieldsFunc(f.Value, func(r rune) bool { return r == ',' })
	if len(names) > 1000 {
		return api.Invalid("More than 1000 names in " + f.Name)
	}
	switch f.Op {
	case "":
		*list = names
	case "+":
		for _, name := range names {
			if !slices.Contains(*list, name) {
				*list = append(slices.Clone(*list), name)
			}
		}
	default:
		*list = slices.DeleteFunc(slices.Clone(*list), func(x string) bool { return slices.Contains(names, x) })
	}
	return nil
}

// ParseTimePair parses a time value that the client has already converted to Unix seconds. 0 means
// unset.
func ParseTimePair(p api.Pair) (job.Time, error) {
	n, err := strconv.ParseInt(p.Value, 10, 64)
	if err != nil || n < 0 || n > 1<<40 {
		return 0, InvalidValueError(p)
	}
	return job.Time(n * 1000), nil
}

// RecheckDrained has the drained ones among the named nodes check their health, and returns a snapshot with the results. Such a
// node does not watch its GPUs, which may have been repaired. One that does not answer keeps its conditions.
func RecheckDrained(ctx context.Context, core Core, names []string) *state.Snapshot {
	snap := core.Snapshot()
	nodecmd.Recheck().SendAll(ctx, core, slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		n := snap.NodeByName(name)
		return n == nil || !n.IsDisabled() || !slices.ContainsFunc(n.GRES.Devices, func(d gres.Device) bool { return d.File != "" })
	}))
	return core.Snapshot()
}
