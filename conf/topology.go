package conf

import (
	"slices"

	"muster/partition"
)

// buildTopologies groups the switches and blocks into topologies and validates them.
func (b *builder) buildTopologies() {
	for i, t := range b.schema.Blocks {
		path := tablePath("block", i)
		if b.checkName(path, "block", t.Name) && b.define(path, "block of topology "+t.Topology, t.Name) {
			b.addLeaf(path, t.Topology, true, partition.Leaf{Name: t.Name, Nodes: b.expand(path, "nodes", t.Nodes)})
		}
	}
	parents := map[[2]string]string{} // {topology, switch} to parent switch
	for i, t := range b.schema.Switches {
		path := tablePath("switch", i)
		if !b.checkName(path, "switch", t.Name) || !b.define(path, "switch of topology "+t.Topology, t.Name) {
			continue
		}
		switch {
		case (t.Nodes == "") == (t.Switches == ""):
			b.fail(path, "switch %s: want either nodes or switches", t.Name)
		case t.Nodes != "":
			b.addLeaf(path, t.Topology, false, partition.Leaf{Name: t.Name, Nodes: b.expand(path, "nodes", t.Nodes)})
		default:
			for _, child := range b.expand(path, "switches", t.Switches) {
				key := [2]string{t.Topology, child}
				if other := parents[key]; other != "" {
					b.fail(path+".switches", "switch %s is already a child of switch %s", child, other)
				}
				parents[key] = t.Name
			}
		}
	}
	b.applyBlockSizes()
	for _, t := range b.file.Cluster.Topologies {
		b.recordAncestors(t, parents)
		if err := t.Validate(); err != nil {
			b.fail("", "%v", err)
		}
	}
}

// applyBlockSizes sets the enforced block sizes from the [[topology]] tables.
func (b *builder) applyBlockSizes() {
	for i, table := range b.schema.Topologies {
		path := tablePath("topology", i)
		if !b.checkName(path, "topology", table.Name) || !b.define(path, "topology", table.Name) {
			continue
		}
		at := slices.IndexFunc(b.file.Cluster.Topologies, func(t *partition.Topology) bool { return t.Name == table.Name })
		if at < 0 && table.Name == partition.DomainTopology { // the nodes report its blocks
			at = len(b.file.Cluster.Topologies)
			b.file.Cluster.Topologies = append(b.file.Cluster.Topologies, &partition.Topology{Name: table.Name, Block: true})
		}
		if at < 0 {
			b.fail(path, "topology %s has no switches or blocks", table.Name)
			continue
		}
		b.file.Cluster.Topologies[at].Sizes = table.BlockSizes
	}
}

// addLeaf adds a leaf switch or block to the named topology, creating the topology if needed. A
// topology cannot mix switches and blocks.
func (b *builder) addLeaf(path, name string, block bool, leaf partition.Leaf) {
	if name == partition.DomainTopology {
		b.fail(path+".topology", "topology %s consists of the NVLink domains that the nodes report; choose another name", name)
	}
	list := &b.file.Cluster.Topologies
	i := slices.IndexFunc(*list, func(t *partition.Topology) bool { return t.Name == name })
	if i < 0 {
		i = len(*list)
		*list = append(*list, &partition.Topology{Name: name, Block: block})
	}
	if (*list)[i].Block != block {
		b.fail(path, "topology %s has both switches and blocks; move one kind to another topology", name)
	}
	(*list)[i].Leaves = append((*list)[i].Leaves, leaf)
}

// recordAncestors lists the ancestor switches of each leaf, nearest first, and detects cycles.
func (b *builder) recordAncestors(t *partition.Topology, parents map[[2]string]string) {
	for i := range t.Leaves {
		l := &t.Leaves[i]
		for at := parents[[2]string{t.Name, l.Name}]; at != ""; at = parents[[2]string{t.Name, at}] {
			if slices.Contains(l.Ancestors, at) {
				b.fail("", "topology %s: switch %s is its own ancestor", t.Name, at)
				return
			}
			l.Ancestors = append(l.Ancestors, at)
		}
	}
}

// partitionTopology verifies that a partition's topology exists and returns its name.
func (b *builder) partitionTopology(path, name string) string {
	known := []string{partition.DomainTopology}
	for _, t := range b.file.Cluster.Topologies {
		known = append(known, t.Name)
	}
	if name != "" && !slices.Contains(known, name) {
		b.fail(path+".topology", "topology: no switch or block belongs to topology %q%s", name, suggest(name, known))
	}
	return name
}
