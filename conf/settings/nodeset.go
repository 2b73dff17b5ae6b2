package settings

import (
	"fmt"
	"iter"
	"slices"
	"strings"

	"muster/internal/hostlist"
	"muster/partition"
)

// AllNodes is the node list that selects every node, declared or dynamic. Its case is ignored.
const AllNodes = "ALL"

// MaxNodeCount is the highest value of Limits.MaxNodeCount (slurm.conf(5)).
const MaxNodeCount = 65536

// NodeSet is a named set of nodes that partitions may list (slurm.conf(5), NodeSet). It is the union
// of the listed nodes and the nodes that have the feature.
type NodeSet struct {
	Name    string `wire:"1" toml:"name" doc:"Name of the node set. It must differ from every node's name. Required."`
	Feature string `wire:"2" toml:"feature" doc:"The set includes every node that has this feature."`
	Nodes   string `wire:"3" toml:"nodes" doc:"Nodes in the set, as a hostlist expression, or ALL. They need not have joined yet."`
}

// NodeSelector is a partition's node list with its node sets resolved.
type NodeSelector struct {
	All      bool
	Names    []string // without duplicates, in the order listed
	Features []string // a node with any of these features is selected
	Sets     []string // names of the node sets in the list
}

// NodeSelector resolves a partition's node list: AllNodes, or a hostlist expression of nodes and node
// sets. It does not check that the nodes exist.
func (c *Cluster) NodeSelector(list string) (NodeSelector, error) {
	return newNodeSelector(list, c.nodeSetsByName())
}

func (c *Cluster) nodeSetsByName() map[string]*NodeSet {
	sets := make(map[string]*NodeSet, len(c.NodeSets))
	for i := range slices.Backward(c.NodeSets) { // the first with a name wins, as in NodeSet
		sets[c.NodeSets[i].Name] = &c.NodeSets[i]
	}
	return sets
}

func newNodeSelector(list string, sets map[string]*NodeSet) (NodeSelector, error) {
	var s NodeSelector
	words, err := s.expand(list)
	if err != nil {
		return s, err
	}
	seen := make(map[string]bool, len(words))
	seenSets := map[*NodeSet]bool{}
	for _, word := range words {
		names := []string{word}
		if set := sets[word]; set != nil && !seenSets[set] {
			seenSets[set] = true
			s.Sets = append(s.Sets, word)
			if set.Feature != "" {
				s.Features = append(s.Features, set.Feature)
			}
			names, err = s.expand(set.Nodes)
			if err != nil {
				return s, fmt.Errorf("node set %s: %w", word, err)
			}
		} else if set != nil {
			continue
		}
		for _, name := range names {
			if !seen[name] {
				seen[name] = true
				s.Names = append(s.Names, name)
			}
		}
	}
	return s, nil
}

// expand expands a hostlist expression. For AllNodes it sets s.All and returns no names.
func (s *NodeSelector) expand(list string) ([]string, error) {
	if strings.EqualFold(list, AllNodes) {
		s.All = true
		return nil, nil
	}
	if list == "" {
		return nil, nil
	}
	return hostlist.Expand(list)
}

// IsOpen reports whether the selector can match nodes that it does not name.
func (s *NodeSelector) IsOpen() bool { return s.All || len(s.Features) > 0 }

// Admits reports whether the selector matches n by AllNodes or by feature. It ignores Names.
func (s *NodeSelector) Admits(n *partition.Node) bool {
	return s.All || slices.ContainsFunc(s.Features, func(f string) bool { return slices.Contains(n.Features, f) })
}

// Select returns the names of the selected nodes: Names, followed by the other matching nodes in the
// given order.
func (s *NodeSelector) Select(nodes iter.Seq[*partition.Node]) []string {
	if !s.IsOpen() {
		return s.Names
	}
	names := slices.Clone(s.Names)
	listed := make(map[string]bool, len(names))
	for _, name := range names {
		listed[name] = true
	}
	for n := range nodes {
		if !listed[n.Name] && s.Admits(n) {
			names = append(names, n.Name)
		}
	}
	return names
}

// NodeSet returns the named node set, or nil if there is none.
func (c *Cluster) NodeSet(name string) *NodeSet {
	at := slices.IndexFunc(c.NodeSets, func(s NodeSet) bool { return s.Name == name })
	if at < 0 {
		return nil
	}
	return &c.NodeSets[at]
}

// NodeSetsIn returns the comma-separated node sets in a valid node list, or AllNodes for that list.
func (c *Cluster) NodeSetsIn(list string) string {
	if strings.EqualFold(list, AllNodes) {
		return AllNodes
	}
	if len(c.NodeSets) == 0 {
		return ""
	}
	selector, _ := c.NodeSelector(list)
	return strings.Join(selector.Sets, ",")
}

// DeclaredNodes yields the nodes that the configuration declares, in order.
func (c *Cluster) DeclaredNodes() iter.Seq[*partition.Node] {
	return func(yield func(*partition.Node) bool) {
		for i := range c.Nodes {
			if !yield(&c.Nodes[i]) {
				return
			}
		}
	}
}

// NodeLimit returns the number of nodes, declared and dynamic, that the cluster may have.
func (c *Cluster) NodeLimit() int { return max(int(c.Limits.MaxNodeCount), len(c.Nodes)) }

// AllowsDynamicNodes reports whether the limit on nodes exceeds the number of declared nodes.
func (c *Cluster) AllowsDynamicNodes() bool { return c.NodeLimit() > len(c.Nodes) }

// NamesWithoutTable returns the sorted names of the nodes that partitions, node sets, topologies or health tests list,
// and that no [[node]] table has. c must be valid.
func (c *Cluster) NamesWithoutTable() []string {
	var names []string
	sets := c.nodeSetsByName()
	add := func(list string) {
		selector, _ := newNodeSelector(list, sets)
		names = append(names, selector.Names...)
	}
	for i := range c.Partitions {
		add(c.Partitions[i].NodeList)
	}
	for _, set := range c.NodeSets {
		add(set.Name)
	}
	for _, t := range c.Topologies {
		for _, leaf := range t.Leaves {
			names = append(names, leaf.Nodes...)
		}
	}
	for _, test := range c.Health.Tests {
		names = append(names, test.Nodes...)
	}
	tables := c.NodeTables()
	names = slices.DeleteFunc(names, func(name string) bool { return tables[name] != nil })
	slices.SortFunc(names, hostlist.Compare)
	return slices.Compact(names)
}

// NodeTables returns the elements of c.Nodes by name.
func (c *Cluster) NodeTables() map[string]*partition.Node {
	tables := make(map[string]*partition.Node, len(c.Nodes))
	for n := range c.DeclaredNodes() {
		tables[n.Name] = n
	}
	return tables
}
