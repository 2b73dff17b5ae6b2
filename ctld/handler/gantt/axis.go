package gantt

import (
	"fmt"
	"slices"

	"muster/api"
	"muster/api/pages"
	"muster/gres"
	"muster/internal/hostlist"
	"muster/internal/setof"
	"muster/job"
	"muster/partition"
	"muster/state"
)

const (
	// maxNodeRows is the largest number of nodes that get a row each. It exceeds the size of most racks.
	maxNodeRows = 80
	// Larger selections aim for groupRows rows of at least minGroupSize nodes.
	groupRows    = 32
	minGroupSize = 16
)

// axis assigns the selected nodes to rows.
type axis struct {
	rows  []row
	nodes map[job.NodeID]*axisNode
}

// row is a sequence of nodes from the consecutive leaves firstLeaf to lastLeaf. The name of a leaf is empty
// for nodes outside the topology.
type row struct {
	nodes               []*partition.Node
	firstLeaf, lastLeaf string
	isPartOfLeaf        bool
}

// axisNode holds a selected node's row and its resources.
type axisNode struct {
	row        int
	cpus, gpus uint64
}

// share returns the fraction of the node that a job takes, by its scarcer resource.
func (n *axisNode) share(use nodeUse) float64 {
	if use.isExclusive {
		return 1
	}
	cpuShare := float64(use.cpus) / float64(max(n.cpus, 1))
	gpuShare := float64(use.gpus) / float64(max(n.gpus, 1))
	return min(1, max(cpuShare, gpuShare))
}

func newAxis(snap *state.Snapshot, topology *partition.Topology, q *pages.PlanQuery) (*axis, error) {
	nodes, err := selectNodes(snap, q)
	if err != nil {
		return nil, err
	}
	a := &axis{
		rows:  divideIntoRows(groupByLeaf(nodes, topology), len(nodes)),
		nodes: make(map[job.NodeID]*axisNode, len(nodes)),
	}
	for i := range a.rows {
		for _, n := range a.rows[i].nodes {
			a.nodes[n.ID] = &axisNode{row: i, cpus: uint64(n.Size().CPUs), gpus: countGPUs(n)}
		}
	}
	return a, nil
}

func countGPUs(n *partition.Node) uint64 {
	var count uint64
	for _, item := range n.GRES.Totals() {
		if gres.IsAccelerator(item.Name) {
			count += item.Count
		}
	}
	return count
}

// selectNodes returns the nodes that match q, in the order of the configuration.
func selectNodes(snap *state.Snapshot, q *pages.PlanQuery) ([]*partition.Node, error) {
	names, err := hostlist.Expand(q.Nodes)
	if err != nil {
		return nil, api.Errorf(api.ErrInvalid, "invalid node list %q: %v", q.Nodes, err)
	}
	isNamed := setof.List(names)
	var isMember map[job.NodeID]bool
	if q.Partition != "" {
		p := snap.Partition(q.Partition)
		if p == nil {
			return nil, api.Errorf(api.ErrNotFound, "partition %q was not found", q.Partition)
		}
		isMember = setof.List(p.Nodes)
	}
	var nodes []*partition.Node
	for n := range snap.Nodes() {
		isSelected := (q.Nodes == "" || isNamed[n.Name]) && (q.Partition == "" || isMember[n.ID])
		if isSelected && n.State != partition.NodeFuture {
			nodes = append(nodes, n)
		}
	}
	return nodes, nil
}

// groupByLeaf returns a row for each leaf switch or block with any of the nodes, followed by a row for the
// remaining nodes. topology may be nil.
func groupByLeaf(nodes []*partition.Node, topology *partition.Topology) []row {
	var leaves []partition.Leaf
	if topology != nil {
		leaves = topology.Leaves
	}
	groups := make([]row, len(leaves)+1)
	leafOf := map[string]int{}
	for i := range leaves {
		groups[i] = row{firstLeaf: leaves[i].Name, lastLeaf: leaves[i].Name}
		for _, name := range leaves[i].Nodes {
			leafOf[name] = i
		}
	}
	for _, n := range nodes {
		i, ok := leafOf[n.Name]
		if !ok {
			i = len(leaves)
		}
		groups[i].nodes = append(groups[i].nodes, n)
	}
	return slices.DeleteFunc(groups, func(g row) bool { return len(g.nodes) == 0 })
}

// divideIntoRows splits large leaves and merges small ones. total is the number of their nodes.
func divideIntoRows(leaves []row, total int) []row {
	size := max(minGroupSize, (total+groupRows-1)/groupRows)
	maxLeafSize := max(size, maxNodeRows)
	if total <= maxNodeRows {
		size = 1
		maxLeafSize = 1
	}
	var rows []row
	for _, leaf := range leaves {
		if len(leaf.nodes) > maxLeafSize || leaf.firstLeaf == "" {
			for part := range slices.Chunk(leaf.nodes, size) {
				rows = append(rows, row{nodes: part, firstLeaf: leaf.firstLeaf, lastLeaf: leaf.lastLeaf, isPartOfLeaf: true})
			}
			continue
		}
		last := len(rows) - 1
		if last >= 0 && !rows[last].isPartOfLeaf && len(rows[last].nodes)+len(leaf.nodes) <= size {
			rows[last].nodes = append(rows[last].nodes, leaf.nodes...)
			rows[last].lastLeaf = leaf.lastLeaf
			continue
		}
		rows = append(rows, leaf)
	}
	return rows
}

// describe returns the row without its load.
func (r *row) describe() pages.PlanRow {
	out := pages.PlanRow{NodeCount: len(r.nodes)}
	names := make([]string, len(r.nodes))
	for i, n := range r.nodes {
		names[i] = n.Name
		if !n.Available() {
			out.Unavailable++
		}
	}
	out.Nodes = hostlist.Compress(names)
	switch {
	case len(r.nodes) == 1:
		out.Label = names[0]
		out.Group = r.firstLeaf
		out.State = unavailableState(r.nodes[0])
		out.Reason = r.nodes[0].Reason
	case r.isPartOfLeaf:
		out.Label = out.Nodes
	case r.firstLeaf != r.lastLeaf:
		out.Label = fmt.Sprintf("%s – %s", r.firstLeaf, r.lastLeaf)
	default:
		out.Label = r.firstLeaf
	}
	return out
}

// unavailableState returns why a node accepts no new jobs, or "" if it does.
func unavailableState(n *partition.Node) string {
	if n.Available() {
		return ""
	}
	switch n.Status() {
	case partition.StatusUnknown, partition.StatusDown, partition.StatusNotResponding:
		return "down"
	case partition.StatusDrained, partition.StatusUnhealthy:
		return "drain"
	}
	return "unavailable"
}
