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
type networkChoice struct {
	topology, unit string
	nodes          []string
}

// parseTopologyFilter parses the arguments [TOPOLOGY] [unit=NAME] [node=NAMES].
func chooseNetwork(args []string) (c networkChoice, err error) {
	for _, arg := range args {
		key, value, pair := strings.Cut(arg, "=")
		is := func(word string) bool { return key != "" && strings.HasPrefix(word, strings.ToLower(key)) }
		switch {
		case !pair && c.topology != "":
			return c, fmt.Errorf("Too many arguments (%s), the topology name (%s) is already defined", arg, c.topology)
		case !pair:
			c.topology = arg
		case is("nodes"):
			if c.nodes, err = hostlist.Expand(value); err != nil {
				return c, err
			}
		case is("switch"), is("block"), is("ring"), is("unit"):
			c.unit = value
		default:
			return c, fmt.Errorf("Unknown argument %s", arg)
		}
	}
	return c, nil
}

// matches reports whether a switch or block passes the filter. It must contain all the given
// nodes.
func (c *networkChoice) has(u *api.NetworkUnit) bool {
	if u.Topology != c.topology || c.unit != "" && u.Name != c.unit {
		return false
	}
	below, err := hostlist.Expand(u.Nodes)
	return err == nil && !slices.ContainsFunc(c.nodes, func(n string) bool { return !slices.Contains(below, n) })
}

// formatUnit returns the output line for a switch or block. index is its position within its
// topology.
func unitLine(u *api.NetworkUnit, index int) string {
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
	c, err := chooseNetwork(args)
	if err != nil {
		fmt.Fprintln(in.Stderr, err)
		return 1
	}
	var list api.PartitionList
	if code := in.Ask("slurm_load_topo", api.MethodPartitions, &api.PartitionQuery{Network: true}, &list); code != 0 || len(list.Network) == 0 {
		return code
	}
	if c.topology == "" {
		c.topology = list.Network[0].Topology
		if slices.ContainsFunc(list.Network, func(u api.NetworkUnit) bool { return u.Topology == "default" }) {
			c.topology = "default" // the name of an unnamed topology in cluster.toml
		}
	}
	found := false
	index := -1
	for i := range list.Network {
		u := &list.Network[i]
		if u.Topology == c.topology {
			index++
		}
		if !c.has(u) {
			continue
		}
		found = true
		line := unitLine(u, index)
		if n, err := strconv.Atoi(in.Env("SLURM_TOPO_LEN")); err == nil && n >= 0 {
			line = line[:min(n, len(line))]
		}
		fmt.Fprintln(in.Stdout, line)
	}
	if !found {
		in.Errorf("Topology %s has no switch or block that matches the request", c.topology)
	}
	return 0
}
