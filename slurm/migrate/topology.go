package migrate

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"muster/slurm/slurmconf"
)

// topology is a network topology from topology.conf or topology.yaml. Without units, it is flat.
type topology struct {
	name       string
	isBlock    bool
	units      []*topologyUnit
	blockSizes slurmconf.Param // comma-separated
}

// topologyUnit is a switch or a block.
type topologyUnit struct {
	source   slurmconf.Param // its value is the unit's name
	nodes    []string
	switches []string
}

// topologyNames records the topologies that partitions may refer to.
type topologyNames struct {
	byDefault string
	isFlat    map[string]bool // has an entry for every topology
}

// importTopologies writes the switches and blocks of topology.yaml or, if that does not exist, of
// topology.conf.
func (m *migration) importTopologies() (*topologyNames, error) {
	topologies, err := m.readTopologyYAML()
	if err == nil && topologies == nil {
		topologies, err = m.readTopologyConf()
	}
	if err != nil {
		return nil, err
	}
	m.addNodesToTopologies(topologies)
	if len(topologies) == 1 {
		m.noteUnlistedNodes(topologies[0])
	}
	names := &topologyNames{byDefault: topologies[0].name, isFlat: map[string]bool{}}
	for _, t := range topologies {
		m.reduceToTree(t)
		m.writeTopology(t)
		names.isFlat[t.name] = len(t.units) == 0
	}
	return names, nil
}

// readTopologyConf returns the single topology that TopologyPlugin and topology.conf describe.
func (m *migration) readTopologyConf() ([]*topology, error) {
	t := &topology{name: "default"}
	plugin := m.slurm.Get("TopologyPlugin")
	var unitKey string
	switch strings.TrimPrefix(strings.ToLower(plugin.Value), "topology/") {
	case "tree":
		unitKey = "SwitchName"
	case "block":
		unitKey = "BlockName"
		t.isBlock = true
	case "flat", "none", "default":
	default:
		m.noteLost(plugin, "only topology/tree and topology/block are supported; the network is treated as flat")
	}
	lines, err := m.slurm.ReadCompanion("topology.conf")
	for _, line := range lines {
		switch {
		case line[0].Is("BlockSizes") && t.isBlock:
			t.blockSizes = line[0]
		case line[0].Is(unitKey):
			t.units = append(t.units, &topologyUnit{source: line[0], nodes: m.expandList(line.Get("Nodes")), switches: m.expandList(line.Get("Switches"))})
			if p := line.Get("LinkSpeed"); p.IsSet() {
				m.noteUnneeded(p, "not needed: Slurm does not use it either")
			}
		default:
			m.noteUnneeded(line[0], "unused with TopologyPlugin="+plugin.Value)
		}
	}
	return []*topology{t}, err
}

// addNodesToTopologies applies the Topology parameter of nodes, a list of items of the form
// topology:block or topology:switch:...:leaf. It overrides the topology files.
func (m *migration) addNodesToTopologies(topologies []*topology) {
	for _, group := range m.slurm.NodeGroups {
		p := group.Params.Get("Topology")
		for _, item := range p.List() {
			path := strings.Split(item, ":")
			at := slices.IndexFunc(topologies, func(t *topology) bool { return t.name == path[0] })
			if at < 0 || len(path) < 2 {
				m.noteLost(p.WithValue(item), "no such topology or unit")
				continue
			}
			t := topologies[at]
			var unit *topologyUnit
			for _, name := range path[1:] {
				if unit != nil && !slices.Contains(unit.switches, name) {
					unit.switches = append(unit.switches, name)
				}
				unit = t.findOrAddUnit(p.WithValue(name))
			}
			for _, n := range group.Nodes {
				for _, other := range t.units {
					other.nodes = slices.DeleteFunc(other.nodes, func(name string) bool { return name == n.Name })
				}
				unit.nodes = append(unit.nodes, n.Name)
			}
		}
	}
}

func (t *topology) findOrAddUnit(name slurmconf.Param) *topologyUnit {
	for _, unit := range t.units {
		if unit.source.Value == name.Value {
			return unit
		}
	}
	unit := &topologyUnit{source: name}
	t.units = append(t.units, unit)
	return unit
}

// reduceToTree gives every node and switch a single parent, the first that lists it, and removes
// the units that have no nodes below them. Slurm allows both redundant paths and empty units.
func (m *migration) reduceToTree(t *topology) {
	byName := map[string]*topologyUnit{}
	for _, unit := range t.units {
		byName[unit.source.Value] = cmp.Or(byName[unit.source.Value], unit)
	}
	attached := map[string]bool{} // nodes that have a leaf
	parents := map[string]string{}
	for _, unit := range t.units {
		name := unit.source.Value
		if byName[name] != unit {
			m.noteLost(unit.source, "omitted, because the name is already defined")
			continue
		}
		size := len(unit.nodes) + len(unit.switches)
		unit.nodes = slices.DeleteFunc(unit.nodes, func(node string) bool {
			isTaken := attached[node]
			attached[node] = true
			return isTaken
		})
		unit.switches = slices.DeleteFunc(unit.switches, func(child string) bool {
			if len(unit.nodes) > 0 || t.isBlock || byName[child] == nil || parents[child] != "" || isAncestor(child, name, parents) {
				return true
			}
			parents[child] = name
			return false
		})
		if len(unit.nodes)+len(unit.switches) < size {
			m.noteLost(unit.source, "a node or switch can have only one parent, so members that are listed earlier or not defined are omitted")
		}
	}
	inUse := map[string]bool{}
	for name, unit := range byName {
		for at := name; at != "" && len(unit.nodes) > 0; at = parents[at] {
			inUse[at] = true
		}
	}
	t.units = slices.DeleteFunc(t.units, func(unit *topologyUnit) bool {
		name := unit.source.Value
		if !inUse[name] {
			m.noteUnneeded(unit.source, "omitted, because it has no nodes of its own")
		}
		unit.switches = slices.DeleteFunc(unit.switches, func(child string) bool { return !inUse[child] })
		return !inUse[name] || byName[name] != unit
	})
}

// noteUnlistedNodes reports the nodes that a cluster's only topology omits. Slurm runs no jobs on them.
func (m *migration) noteUnlistedNodes(t *topology) {
	isListed := map[string]bool{}
	for _, unit := range t.units {
		for _, name := range unit.nodes {
			isListed[name] = true
		}
	}
	var unlisted []string
	for _, group := range m.slurm.NodeGroups {
		for _, n := range group.Nodes {
			if !isListed[n.Name] {
				unlisted = append(unlisted, n.Name)
			}
		}
	}
	if len(t.units) > 0 && len(unlisted) > 0 {
		m.noteLost(slurmconf.Param{File: t.units[0].source.File}, "nodes "+formatNames(unlisted)+" run jobs although the topology omits them; drain them to prevent that")
	}
}

// isAncestor reports whether the switch candidate is the named switch or lies above it.
func isAncestor(candidate, name string, parents map[string]string) bool {
	for at := name; at != ""; at = parents[at] {
		if at == candidate {
			return true
		}
	}
	return false
}

// writeTopology writes the [[switch]] or [[block]] tables of a topology, and its block sizes.
func (m *migration) writeTopology(t *topology) {
	kind := "switch"
	if t.isBlock {
		kind = "block"
	}
	for _, unit := range t.units {
		m.noteRenamed(unit.source, unit.source.Value)
		table := m.addTable(kind)
		table.setString("name", safeName(unit.source.Value))
		if t.name != "default" {
			table.setString("topology", safeName(t.name))
		}
		if len(unit.nodes) > 0 {
			table.setString("nodes", formatNames(unit.nodes))
		} else {
			table.setString("switches", formatNames(unit.switches))
		}
	}
	if t.isBlock && len(t.units) > 0 {
		table := m.addTable("topology")
		table.setString("name", safeName(t.name))
		table.set("block_sizes", m.blockSizes(t))
	}
}

// blockSizes returns the value of block_sizes. Without BlockSizes, Slurm enforces 1, 2, 4, 8 and
// 16 times the size of the first block.
func (m *migration) blockSizes(t *topology) string {
	if sizes := t.blockSizes.List(); len(sizes) > 0 {
		value := "[" + strings.Join(sizes, ", ") + "]"
		problem := validateFragment(fmt.Sprintf("[[block]]\nname = \"b\"\nnodes = \"n\"\n[[topology]]\nname = \"default\"\nblock_sizes = %s\n", value))
		if problem == "" {
			return value
		}
		m.noteLost(t.blockSizes, "replaced by the default sizes: "+problem)
	}
	var sizes []string
	for blocks := 1; blocks <= 16; blocks *= 2 {
		sizes = append(sizes, strconv.Itoa(blocks*len(t.units[0].nodes)))
	}
	return "[" + strings.Join(sizes, ", ") + "]"
}

// writePartitionTopology writes the topology that a partition names, or else the default one.
func (m *migration) writePartitionTopology(t *table, p slurmconf.Param, topologies *topologyNames) {
	name := cmp.Or(p.Value, topologies.byDefault)
	isFlat, exists := topologies.isFlat[name]
	switch {
	case !exists:
		m.noteLost(p, "no such topology in topology.yaml")
	case !isFlat:
		t.setString("topology", safeName(name))
	}
}
