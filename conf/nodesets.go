package conf

import (
	"strings"

	"muster/conf/settings"
)

// checkNodeSets validates the node sets. The nodes must have been added.
func (b *builder) checkNodeSets() {
	for i, t := range b.schema.Cluster.NodeSets {
		path := tablePath("nodeset", i)
		if !b.checkName(path, "node set", t.Name) || !b.define(path, "node set", t.Name) {
			continue
		}
		_, isNode := b.definedAt["node "+t.Name]
		if isNode || strings.EqualFold(t.Name, settings.AllNodes) {
			b.fail(path+".name", "node set %s: the name must differ from ALL and from every node's name", t.Name)
			continue
		}
		if t.Feature != "" {
			b.checkFeature(path+".feature", t.Feature)
		}
		if t.Nodes != "" && !strings.EqualFold(t.Nodes, settings.AllNodes) {
			b.checkNodeNames(path, b.expand(path, "nodes", t.Nodes))
		}
	}
}

// checkNodeNames records a problem at the nodes key of a table if no node could have one of the names.
func (b *builder) checkNodeNames(path string, names []string) {
	for _, name := range names {
		if !b.checkName(path+".nodes", "node", name) {
			return
		}
	}
}

// partitionNodes validates and returns a partition's node list.
func (b *builder) partitionNodes(path string, p *partitionTable) string {
	if strings.EqualFold(p.Nodes, settings.AllNodes) {
		return settings.AllNodes
	}
	selector, err := b.file.Cluster.NodeSelector(p.Nodes)
	if err != nil {
		b.fail(path+".nodes", "nodes: %v", err)
	}
	b.checkNodeNames(path, selector.Names)
	return p.Nodes
}
