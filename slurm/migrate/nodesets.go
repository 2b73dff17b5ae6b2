package migrate

import (
	"slices"
	"strings"

	"muster/internal/hostlist"
	"muster/slurm/slurmconf"
)

// nodeIndex resolves the names in a node list.
type nodeIndex struct {
	nodes     map[string]bool
	sets      map[string]bool     // node sets written so far
	byFeature map[string][]string // node names
}

func newNodeIndex(c *slurmconf.Config) *nodeIndex {
	index := &nodeIndex{nodes: map[string]bool{}, sets: map[string]bool{}, byFeature: map[string][]string{}}
	for _, group := range c.NodeGroups {
		features := group.Params.Get("Feature").List()
		for _, n := range group.Nodes {
			index.nodes[n.Name] = true
			for _, feature := range features {
				index.byFeature[feature] = append(index.byFeature[feature], n.Name)
			}
		}
	}
	return index
}

// importNodeSets writes the [[nodeset]] tables and adds them to index.
func (m *migration) importNodeSets(index *nodeIndex) {
	var names []string
	for _, line := range m.slurm.NodeSets {
		name := line[0].Value
		if slices.Contains(names, name) || index.nodes[name] || strings.EqualFold(name, "ALL") {
			m.noteUnneeded(line[0], "omitted, because the name already stands for other nodes")
			continue
		}
		names = append(names, name)
		m.noteRenamed(line[0], name)
		t := m.addTable("nodeset")
		t.setString("name", safeName(name))
		for _, p := range line[1:] {
			switch {
			case p.Is("Nodes"):
				t.setString("nodes", m.nodeList(p, index))
			case !p.Is("Feature"):
				m.noteUnknown(p)
			case len(m.acceptedItems(p, sampleNode, "features", []string{p.Value})) > 0:
				t.setString("feature", p.Value)
			}
		}
	}
	for _, name := range names { // only now, because node sets cannot contain each other
		index.sets[name] = true
	}
}

// nodeList converts the Nodes of a partition or node set to ALL or a host list of nodes and node
// sets. It drops and reports the names that it cannot resolve.
func (m *migration) nodeList(p slurmconf.Param, index *nodeIndex) string {
	if strings.EqualFold(p.Value, "ALL") {
		return "ALL"
	}
	items, err := hostlist.Expand(p.Value)
	if err != nil {
		m.noteLost(p, "imported without nodes: "+err.Error())
		return ""
	}
	var names, unknown []string
	for _, item := range items {
		feature, isFeature := strings.CutPrefix(item, "feature{")
		switch {
		case index.nodes[item] || index.sets[item]:
			names = append(names, item)
		case isFeature:
			names = append(names, index.byFeature[strings.TrimSuffix(feature, "}")]...)
			m.noteLost(p.WithValue(item), "replaced by the nodes that have the feature now; a [[nodeset]] would also include dynamic nodes")
		default:
			unknown = append(unknown, item)
		}
	}
	if len(unknown) > 0 {
		m.noteLost(p.WithValue(hostlist.Compress(unknown)), "omitted, because no NodeName line defines these nodes")
	}
	hostlist.Sort(names)
	return formatNames(slices.Compact(names))
}
