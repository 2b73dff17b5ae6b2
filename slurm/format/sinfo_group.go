package format

import (
	"cmp"
	"slices"
	"strings"

	"muster/api"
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
	byName := make(map[string]*api.NodeRecord, len(nodes))
	for i := range nodes {
		byName[nodes[i].Name] = &nodes[i]
	}
	var all []*NodeGroup
	if g.NoPartition {
		for i := range nodes {
			if keep(&nodes[i]) {
				part, at := firstPartition(parts, nodes[i].Name)
				all = g.add(all, part, at, &nodes[i])
			}
		}
		return all
	}
	// An empty partition is shown only if the format includes the partition name.
	showsPartition := slices.ContainsFunc(g.Fields, func(f *Field[NodeGroup]) bool { return f.Letter == 'P' || f.Letter == 'R' })
	for i, p := range parts {
		before := len(all)
		matched := false
		for _, name := range p.NodeNames {
			if n := byName[name]; n != nil && keep(n) {
				all = g.add(all, p, i, n)
				matched = true
			}
		}
		isEmpty := len(all) == before && !matched
		if isEmpty && !g.ByNode && showsPartition {
			all = append(all, &NodeGroup{Part: p, PartIndex: i})
		}
	}
	return all
}

// firstPartition returns the first partition that contains node, and its index, or nil if there is
// none.
func firstPartition(parts []*api.PartitionRecord, node string) (*api.PartitionRecord, int) {
	at := slices.IndexFunc(parts, func(p *api.PartitionRecord) bool { return slices.Contains(p.NodeNames, node) })
	if at < 0 {
		return nil, 0
	}
	return parts[at], at
}

// add adds n to the row that it matches, or to a new row.
func (g *Grouping) add(all []*NodeGroup, p *api.PartitionRecord, index int, n *api.NodeRecord) []*NodeGroup {
	if !g.ByNode {
		for _, row := range all {
			if g.matches(row, p, n) {
				if !slices.Contains(row.Nodes, n) {
					row.Nodes = append(row.Nodes, n)
				}
				return all
			}
		}
	}
	return append(all, &NodeGroup{Part: p, PartIndex: index, Nodes: []*api.NodeRecord{n}})
}

// matches reports whether node n in partition p can join an existing row.
func (g *Grouping) matches(row *NodeGroup, p *api.PartitionRecord, n *api.NodeRecord) bool {
	candidate := &NodeGroup{Part: p, Nodes: []*api.NodeRecord{n}}
	first := &NodeGroup{Part: row.Part, Nodes: row.Nodes[:min(1, len(row.Nodes))]}
	for _, f := range g.Fields {
		rule := matchRuleFor(f.Name, g.Exact)
		samePartition := g.NoPartition || row.Part == p
		if rule == matchNothing || rule == matchPart && samePartition {
			continue
		}
		if rule == matchNode && len(first.Nodes) == 0 {
			continue
		}
		if string(f.Text(nil, new(Context), first)) != string(f.Text(nil, new(Context), candidate)) {
			return false
		}
	}
	return true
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
			keys = append(keys, k)
			k = key{}
		}
	}
	x := new(Context)
	slices.SortStableFunc(rows, func(a, b *NodeGroup) int {
		for _, k := range keys {
			d := compareGroups(x, k.letter, k.configOrder, a, b)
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

// compareGroups compares two rows by the field with the given letter.
func compareGroups(x *Context, letter byte, asConfigured bool, a, b *NodeGroup) int {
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
	f := fieldByLetter(NodeFields(), letter)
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
