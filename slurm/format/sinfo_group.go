package format

import (
	"cmp"
	"slices"
	"strings"

	"muster/api"
	"muster/internal/bitset"
)

// NodeGroup is one row of sinfo output: the nodes of a partition that agree in all displayed
// fields.
type NodeGroup struct {
	// Part is the row's partition. With Grouping.NoPartition, it is the first partition of the
	// first node, or nil if that node is in none.
	Part      *api.PartitionRecord
	PartIndex int
	Nodes     []*api.NodeRecord // empty if none of the partition's nodes was selected
}

// Grouping specifies how nodes are combined into rows.
type Grouping struct {
	ByNode      bool // one row per node and partition (sinfo -N)
	NoPartition bool // merge all partitions (sinfo -R)
	Exact       bool // separate nodes of different sizes (sinfo -e)
	Fields      []*Field[NodeGroup]
}

// Groups combines the nodes for which keep returns true into rows. parts lists the partitions to
// show, in order. A partition without such nodes gets an empty row, unless ByNode is set.
func (g *Grouping) Groups(parts []*api.PartitionRecord, nodes []api.NodeRecord, keep func(*api.NodeRecord) bool) []*NodeGroup {
	byName := make(map[string]*groupedNode, len(nodes))
	kept := make([]groupedNode, 0, len(nodes))
	nodeClasses := g.newClassifier(matchNode)
	for i := range nodes {
		if n := &nodes[i]; keep(n) {
			kept = append(kept, groupedNode{record: n, class: nodeClasses.classOf(&NodeGroup{Nodes: []*api.NodeRecord{n}})})
			byName[n.Name] = &kept[len(kept)-1]
		}
	}
	rows := groupList{byNode: g.ByNode, byClass: map[[2]int]*NodeGroup{}}
	if g.NoPartition {
		for i, p := range slices.Backward(parts) {
			for _, name := range p.NodeNames {
				if n := byName[name]; n != nil {
					n.firstPart, n.firstPartIndex = p, i
				}
			}
		}
		for i := range kept {
			rows.add(kept[i].firstPart, kept[i].firstPartIndex, 0, &kept[i])
		}
		return rows.all
	}
	// An empty partition is shown only if the format includes the partition name.
	showsPartition := slices.ContainsFunc(g.Fields, func(f *Field[NodeGroup]) bool { return f.Letter == 'P' || f.Letter == 'R' })
	partClasses := g.newClassifier(matchPart)
	for i, p := range parts {
		class := partClasses.classOf(&NodeGroup{Part: p})
		isEmpty := true
		for _, name := range p.NodeNames {
			if n := byName[name]; n != nil {
				rows.add(p, i, class, n)
				isEmpty = false
			}
		}
		if isEmpty && !g.ByNode && showsPartition {
			rows.all = append(rows.all, &NodeGroup{Part: p, PartIndex: i})
		}
	}
	return rows.all
}

// classifier numbers the distinct values of the fields that have one matchRule.
type classifier struct {
	fields  []*Field[NodeGroup]
	classes map[string]int
	key     []byte
	context Context
}

func (g *Grouping) newClassifier(rule matchRule) *classifier {
	c := &classifier{classes: map[string]int{}}
	for _, f := range g.Fields {
		if !g.ByNode && matchRuleFor(f.Name, g.Exact) == rule {
			c.fields = append(c.fields, f)
		}
	}
	return c
}

func (c *classifier) classOf(row *NodeGroup) int {
	c.key = c.key[:0]
	for _, f := range c.fields {
		c.key = append(f.Text(c.key, &c.context, row), 0)
	}
	class, ok := c.classes[string(c.key)]
	if !ok {
		class = len(c.classes)
		c.classes[string(c.key)] = class
	}
	return class
}

// groupedNode is a selected node.
type groupedNode struct {
	record         *api.NodeRecord
	class          int
	partClasses    bitset.Set // of the rows that have it
	firstPart      *api.PartitionRecord
	firstPartIndex int
}

// groupList collects rows.
type groupList struct {
	byNode  bool
	all     []*NodeGroup
	byClass map[[2]int]*NodeGroup // by the classes of the partition and the nodes
}

// add adds n to the row that it matches, or to a new row.
func (l *groupList) add(p *api.PartitionRecord, index, partClass int, n *groupedNode) {
	key := [2]int{partClass, n.class}
	row := l.byClass[key]
	if row == nil || l.byNode {
		row = &NodeGroup{Part: p, PartIndex: index}
		l.all = append(l.all, row)
		l.byClass[key] = row
	}
	if l.byNode || !n.partClasses.Has(partClass) {
		n.partClasses.Add(partClass)
		row.Nodes = append(row.Nodes, n.record)
	}
}

// matchRule specifies what the nodes of a row must have in common when a field is displayed.
type matchRule uint8

const (
	matchNothing matchRule = iota
	matchPart              // the partition's value
	matchNode              // the node's value
)

// matchRuleFor returns the matchRule of the named field (sinfo(1), --exact).
func matchRuleFor(name string, exact bool) matchRule {
	switch strings.ToLower(name) {
	case "allocnodes", "available", "defaulttime", "groups", "maxcpuspernode", "oversubscribe", "partition", "partitionname",
		"preemptmode", "priorityjobfactor", "prioritytier", "root", "share", "size", "time":
		return matchPart
	case "allocmem", "comment", "extra", "features", "features_act", "gres", "gresused", "nodeaddr", "nodehost",
		"reason", "reservation", "statecompact", "statecomplete", "statelong", "timestamp", "user", "userlong":
		return matchNode
	case "cores", "cpus", "cpusload", "cpusstate", "disk", "freemem", "memory", "port", "sockets",
		"socketcorethread", "threads", "version", "weight":
		if exact {
			return matchNode
		}
	}
	return matchNothing
}

// Default sort orders of sinfo.
const (
	groupOrder  = "#P,-t" // partitions in configuration order, then descending state
	byNodeOrder = "N"     // with -N
)

// numBaseStates is the number of api.NodeBase values.
const numBaseStates = 6

// SortGroups sorts rows according to the value of sinfo -S: field letters as for -o, each
// optionally preceded by - for descending order. #P sorts partitions in the order of cluster.toml.
// If a letter is not sortable, SortGroups returns it and false.
func SortGroups(rows []*NodeGroup, order string, byNode bool) (bad byte, ok bool) {
	if order == "" {
		order = groupOrder
		if byNode {
			order = byNodeOrder
		}
	}
	type key struct {
		letter               byte
		reverse, configOrder bool
		field                *Field[NodeGroup]
	}
	var keys []key
	k := key{}
	for _, c := range []byte(order) {
		switch c {
		case ',', '+':
			k = key{}
		case '-':
			k.reverse = true
		case '#':
			k.configOrder = true
		default:
			if !strings.ContainsRune("aAbcdDEfFghHlmMnNopPrRsStTuUwXYZz", rune(c)) {
				return c, false
			}
			k.letter = c
			k.field = fieldByLetter(NodeFields(), c)
			keys = append(keys, k)
			k = key{}
		}
	}
	x := new(Context)
	slices.SortStableFunc(rows, func(a, b *NodeGroup) int {
		for _, k := range keys {
			d := compareGroups(x, k.letter, k.field, k.configOrder, a, b)
			if k.reverse {
				d = -d
			}
			if d != 0 {
				return d
			}
		}
		return 0
	})
	return 0, true
}

// compareGroups compares two rows by the field with the given letter, which is f unless that is nil.
func compareGroups(x *Context, letter byte, f *Field[NodeGroup], asConfigured bool, a, b *NodeGroup) int {
	switch letter {
	case 't', 'T':
		return cmp.Compare(stateSortKey(a), stateSortKey(b))
	case 'N', 'n', 'o':
		return compareNodeNames(a, b)
	case 'P', 'R':
		if asConfigured {
			return cmp.Compare(a.PartIndex, b.PartIndex)
		}
	case 'D', 'A', 'F':
		return cmp.Compare(len(a.Nodes), len(b.Nodes))
	case 'c', 'd', 'm', 'w', 'X', 'Y', 'Z':
		return cmp.Compare(minSize(a, letter), minSize(b, letter))
	}
	if f == nil {
		return 0
	}
	return strings.Compare(string(f.Text(nil, x, a)), string(f.Text(nil, x, b)))
}

// stateSortKey returns Slurm's numeric value for a row's state, in which flags outweigh the base
// state.
func stateSortKey(g *NodeGroup) uint32 {
	if len(g.Nodes) == 0 {
		return 0
	}
	n := g.Nodes[0]
	base := [numBaseStates]uint32{0, 1, 2, 3, 5, 6}[min(n.Base, numBaseStates-1)]
	for _, b := range nodeFlagNames {
		if n.Flags&b.flag != 0 {
			base |= 1 << b.bit
		}
	}
	return base
}

func compareNodeNames(a, b *NodeGroup) int {
	if len(a.Nodes) == 0 || len(b.Nodes) == 0 {
		return cmp.Compare(len(a.Nodes), len(b.Nodes))
	}
	return naturalCompare(a.Nodes[0].Name, b.Nodes[0].Name)
}

// naturalCompare compares names, treating their trailing digits as numbers.
func naturalCompare(a, b string) int {
	pa := strings.TrimRight(a, "0123456789")
	pb := strings.TrimRight(b, "0123456789")
	if pa != pb {
		return strings.Compare(pa, pb)
	}
	na := strings.TrimLeft(a[len(pa):], "0")
	nb := strings.TrimLeft(b[len(pb):], "0")
	if len(na) != len(nb) {
		return cmp.Compare(len(na), len(nb))
	}
	return strings.Compare(na, nb)
}

// minSize returns the smallest value of a size field among a row's nodes.
func minSize(g *NodeGroup, letter byte) uint64 {
	low, _ := g.Range(func(n *api.NodeRecord) uint64 {
		switch letter {
		case 'c':
			return uint64(n.Shape.CPUs)
		case 'd':
			return n.Shape.TmpDiskMB
		case 'm':
			return n.Shape.MemoryMB
		case 'w':
			return uint64(n.Weight)
		case 'X':
			return uint64(n.Shape.Sockets)
		case 'Y':
			return uint64(n.Shape.CoresPerSocket)
		}
		return uint64(n.Shape.ThreadsPerCore)
	})
	return low
}

// Range returns the minimum and maximum of a value among a row's nodes.
func (g *NodeGroup) Range(get func(*api.NodeRecord) uint64) (low, high uint64) {
	for i, n := range g.Nodes {
		v := get(n)
		if i == 0 || v < low {
			low = v
		}
		high = max(high, v)
	}
	return low, high
}
