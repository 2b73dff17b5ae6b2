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
			b.checkDeclared(path, "node set "+t.Name, b.expand(path, "nodes", t.Nodes))
		}
	}
}

// checkDeclared records a problem at the nodes key of a table if one of the nodes is not declared.
func (b *builder) checkDeclared(path, owner string, names []string) {
	for _, name := range names {
		if _, ok := b.definedAt["node "+name]; !ok {
			b.fail(path+".nodes", "%s: node %s is not defined in any [[node]]%s", owner, name, suggest(name, b.nodes))
			return
		}
	}
}

// partitionNodes verifies that a partition's nodes and node sets exist, and returns its node list.
func (b *builder) partitionNodes(path string, p *partitionTable) string {
	if strings.EqualFold(p.Nodes, settings.AllNodes) {
		return settings.AllNodes
	}
	selector, err := b.file.Cluster.NodeSelector(p.Nodes)
	if err != nil {
		b.fail(path+".nodes", "nodes: %v", err)
	}
	b.checkDeclared(path, "partition "+p.Name, selector.Names)
	return p.Nodes
}
