package control

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/internal/hostlist"
)

// topologyFilter holds the arguments of "scontrol show topology". The zero value selects the whole
// default topology.
type topologyFilter struct {
	topology, unit string
	nodes          []string
}

// parseTopologyFilter parses the arguments [TOPOLOGY] [unit=NAME] [node=NAMES].
func parseTopologyFilter(args []string) (f topologyFilter, err error) {
	for _, arg := range args {
		key, value, pair := strings.Cut(arg, "=")
		keyIs := func(word string) bool { return key != "" && strings.HasPrefix(word, strings.ToLower(key)) }
		switch {
		case !pair && f.topology != "":
			return f, fmt.Errorf("Too many arguments (%s), the topology name (%s) is already defined", arg, f.topology)
		case !pair:
			f.topology = arg
		case keyIs("nodes"):
			if f.nodes, err = hostlist.Expand(value); err != nil {
				return f, err
			}
		case keyIs("switch"), keyIs("block"), keyIs("ring"), keyIs("unit"):
			f.unit = value
		default:
			return f, fmt.Errorf("Unknown argument %s", arg)
		}
	}
	return f, nil
}

// matches reports whether a switch or block passes the filter. It must contain all the given
// nodes.
func (f *topologyFilter) matches(u *api.TopologyUnit) bool {
	if u.Topology != f.topology || f.unit != "" && u.Name != f.unit {
		return false
	}
	members, err := hostlist.Expand(u.Nodes)
	return err == nil && !slices.ContainsFunc(f.nodes, func(n string) bool { return !slices.Contains(members, n) })
}

// formatUnit returns the output line for a switch or block. index is its position within its
// topology.
func formatUnit(u *api.TopologyUnit, index int) string {
	if u.Block {
		kind := "BlockName"
		if u.Level > 0 {
			kind = "AggregatedBlock"
		}
		return fmt.Sprintf("%s=%s BlockIndex=%d Nodes=%s BlockSize=%d", kind, u.Name, index, u.Nodes, u.Size)
	}
	line := fmt.Sprintf("SwitchName=%s Level=%d LinkSpeed=1 Nodes=%s", u.Name, u.Level, u.Nodes)
	if u.Switches != "" {
		line += " Switches=" + u.Switches
	}
	return line
}

// showTopology implements "scontrol show topology". It prints nothing for a flat network.
func showTopology(in *cli.Invocation, args []string) int {
	filter, err := parseTopologyFilter(args)
	if err != nil {
		fmt.Fprintln(in.Stderr, err)
		return 1
	}
	var list api.PartitionList
	if code := cli.FetchOrReport(in, "slurm_load_topo", api.MethodPartitions, &api.PartitionQuery{Topology: true}, &list); code != 0 || len(list.Topology) == 0 {
		return code
	}
	if filter.topology == "" {
		filter.topology = list.Topology[0].Topology
		if slices.ContainsFunc(list.Topology, func(u api.TopologyUnit) bool { return u.Topology == "default" }) {
			filter.topology = "default" // the name of an unnamed topology in cluster.toml
		}
	}
	found := false
	index := -1
	for i := range list.Topology {
		u := &list.Topology[i]
		if u.Topology == filter.topology {
			index++
		}
		if !filter.matches(u) {
			continue
		}
		found = true
		line := formatUnit(u, index)
		if n, err := strconv.Atoi(in.Env("SLURM_TOPO_LEN")); err == nil && n >= 0 {
			line = line[:min(n, len(line))]
		}
		fmt.Fprintln(in.Stdout, line)
	}
	if !found {
		in.Errorf("Topology %s has no switch or block that matches the request", filter.topology)
	}
	return 0
}
