package views

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sort"
	"strings"

	"muster/api"
	"muster/api/convert"
	"muster/api/pages"
	v1 "muster/api/v1"
	"muster/api/viewrpc"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
	"muster/gres"
	"muster/internal/hostlist"
	"muster/internal/setof"
	"muster/partition"
	"muster/slurm/format"
	"muster/state"
)

func nodeMethods() []service.Method {
	lister := &nodeLister{}
	return []service.Method{
		service.View(viewrpc.MethodNodes, lister.list),
		service.View(viewrpc.MethodNodeMap, lister.nodeMap),
		service.View(viewrpc.MethodNode, describeNode),
		service.View(viewrpc.MethodNodeSet, describeNodeSet),
		service.View(viewrpc.MethodRollout, showRollout),
	}
}

func errNodesHidden() error {
	return &api.Error{Kind: api.ErrDenied, Text: "Nodes are private on this cluster", Hint: "Only operators and administrators may see them (private_data)."}
}

// nodeTable has the summaries of all nodes. It is immutable, because callers share it.
type nodeTable struct {
	nodes      []*v1.NodeSummary // sorted by name, and without GPUStates
	groups     []string          // in the order of the map
	grouping   string
	partitions []string
}

// nodeLister serves lists of nodes.
type nodeLister struct {
	tables service.PacedCache[bool, *nodeTable] // by whether partitions are hidden
}

func newNodeTable(core service.Core, snap *state.Snapshot, hidePartitions bool) *nodeTable {
	t := &nodeTable{partitions: []string{}}
	records, loads := readmodel.NewNodes(core, snap), readmodel.NewLoads(core, snap)
	grouper := newNodeGrouper(snap, hidePartitions)
	t.grouping = grouper.kind
	var names []string
	for n := range snap.Nodes() {
		names = append(names, n.Name)
	}
	hostlist.Sort(names)
	groups := map[string]bool{}
	for _, name := range names {
		summary := summarizeNode(records, loads, snap.NodeByName(name), hidePartitions)
		summary.Group = grouper.groupOf(summary)
		t.nodes = append(t.nodes, summary)
		if !groups[summary.Group] {
			groups[summary.Group] = true
			t.groups = append(t.groups, summary.Group)
		}
	}
	hostlist.Sort(t.groups)
	if !hidePartitions {
		for p := range snap.Partitions() {
			t.partitions = append(t.partitions, p.Name)
		}
	}
	return t
}

// classifyNode returns NodeSummary.State.
func classifyNode(status *api.NodeRecord, load *api.TopNode) string {
	class := convert.NodeClass(status.Base, status.Flags)
	if class == v1.NodeMixed && load.GPUs.Total > 0 && load.GPUs.Allocated >= load.GPUs.Total {
		return v1.NodeAllocated // GPU jobs rarely take every CPU, but they leave no room for another
	}
	return class
}

// summarizeNode returns a node's summary without Group and GPUStates.
func summarizeNode(records *readmodel.Nodes, loads *readmodel.Loads, n *partition.Node, hidePartitions bool) *v1.NodeSummary {
	status := records.Status(n)
	load := loads.Node(n)
	s := &v1.NodeSummary{
		Name:          n.Name,
		State:         classifyNode(&status, &load),
		SlurmState:    format.NodeState(status.Base, status.Flags, false),
		Reason:        status.Reason,
		Partitions:    []string{},
		JobCount:      int(load.Jobs),
		GPUs:          int(load.GPUs.Total),
		AllocatedGPUs: int(load.GPUs.Allocated),
		CPUs:          int(load.CPUs),
		AllocatedCPUs: int(status.Used.CPUs),
		Reporting:     load.Reporting,
	}
	if !hidePartitions && status.Partitions != nil {
		s.Partitions = status.Partitions
	}
	if worst := n.Health.Worst(); worst != nil {
		s.ConditionCount = len(n.Health.Conditions)
		s.Reason = cmp.Or(s.Reason, worst.Finding.String())
	}
	gpus := &load.GPUs.Load
	if measured := uint64(gpus.Measured); measured > 0 {
		s.Utilization = new(int(min(100, (gpus.UtilizationSum+measured/2)/measured)))
	} else if load.Reporting && s.GPUs == 0 && load.CPUs > 0 {
		s.Utilization = new(int(min(100, load.CPUHundredths/uint64(load.CPUs))))
	}
	if gpus.MaxCelsius > 0 {
		s.Celsius = new(int(gpus.MaxCelsius))
	}
	return s
}

// gpuStates returns NodeSummary.GPUStates. n is nil if the node was removed after it was summarized.
func gpuStates(gpus *readmodel.GPUs, n *partition.Node) []string {
	states := []string{}
	if n == nil {
		return states
	}
	for _, s := range gpus.States(n) {
		isFaulty := s.Obstacle == api.GPUOutOfService && n.Health.BlocksDevice(s.Name, s.Index)
		if isFaulty {
			states = append(states, s.Obstacle.String())
		} else {
			states = append(states, gpuUse(&s))
		}
	}
	return states
}

// gpuUse returns GPUMark.Use.
func gpuUse(s *readmodel.GPUState) string {
	if s.Unallocated < gres.WholeDevice {
		return "allocated"
	}
	return cmp.Or(s.Obstacle.String(), "free")
}

// addNodeRows fills in a map's nodes, and counts their GPUs as the overview does.
func addNodeRows(m *pages.NodeMap, core service.Core, r *service.Request, snap *state.Snapshot, page []v1.NodeSummary) {
	gpus, kept := readmodel.NewGPUs(snap, core), keptGPUs{}
	var sum []api.GPUCount
	m.Nodes = make([]pages.NodeRow, len(page))
	for i := range page {
		row := &m.Nodes[i]
		*row = pages.NodeRow{NodeSummary: page[i], GPUMarks: []pages.GPUMark{}}
		n := snap.NodeByName(row.Name)
		if n == nil {
			continue
		}
		states := gpus.States(n)
		for _, s := range states {
			row.GPUMarks = append(row.GPUMarks, pages.GPUMark{Use: gpuUse(&s), Faulty: s.IsFaulty(n)})
		}
		kept.add(states)
		for _, count := range readmodel.CountByType(states) {
			count.GRES, count.Type = gres.GPU, ""
			sum = api.AddGPUCounts(sum, count)
		}
	}
	if len(sum) > 0 {
		m.GPUs = convert.GPUCounts(sum)[0]
	}
	m.KeptGPUs = kept.describe(snap, r)
}

// nodeGrouper assigns nodes to the groups of the map.
type nodeGrouper struct {
	kind   string            // NodeMap.Grouping
	groups map[string]string // by node name; nil if nodes are grouped by name
}

// newNodeGrouper groups by the leaves of the topology, else by partition, else by the prefix of the
// name. Hidden partitions hide the topology too, as in scontrol.
func newNodeGrouper(snap *state.Snapshot, hidePartitions bool) nodeGrouper {
	if hidePartitions {
		return nodeGrouper{kind: "name"}
	}
	groups := map[string]string{}
	if topology := snap.MainTopology(); topology != nil {
		for _, leaf := range topology.Leaves {
			for _, name := range leaf.Nodes {
				groups[name] = leaf.Name
			}
		}
		if topology.Block {
			return nodeGrouper{kind: "block", groups: groups}
		}
		return nodeGrouper{kind: "switch", groups: groups}
	}
	// A node goes to its smallest partition, so that a partition of all nodes does not absorb the others.
	bySize := slices.SortedStableFunc(snap.Partitions(), func(a, b *partition.Partition) int { return len(a.Nodes) - len(b.Nodes) })
	used := map[string]bool{}
	for _, p := range bySize {
		for _, id := range p.Nodes {
			if n := snap.Node(id); n != nil && groups[n.Name] == "" {
				groups[n.Name] = p.Name
				used[p.Name] = true
			}
		}
	}
	if len(used) < 2 {
		return nodeGrouper{kind: "name"}
	}
	return nodeGrouper{kind: "partition", groups: groups}
}

func (g nodeGrouper) groupOf(n *v1.NodeSummary) string {
	if g.groups == nil {
		return cmp.Or(strings.TrimRight(strings.TrimRight(n.Name, "0123456789"), "-_."), "(numbered)")
	}
	if group, ok := g.groups[n.Name]; ok {
		return group
	}
	return "(no " + g.kind + ")"
}

// nodeSelection is the part of a nodeTable that matches a filter.
type nodeSelection struct {
	table  *nodeTable
	nodes  []*v1.NodeSummary // sorted by name
	states map[string]int    // NodeMap.States
}

func (l *nodeLister) selectNodes(core service.Core, r *service.Request, snap *state.Snapshot, filter *v1.NodeFilter) (*nodeSelection, error) {
	if r.IsPrivate(snap, "nodes") {
		return nil, errNodesHidden()
	}
	matchesName, err := nodeNameMatcher(filter.Name)
	if err != nil {
		return nil, err
	}
	hidePartitions := r.IsPrivate(snap, "partitions")
	table, err := l.tables.Get(snap, hidePartitions, func() (*nodeTable, error) { return newNodeTable(core, snap, hidePartitions), nil })
	if err != nil {
		return nil, err
	}
	selected := &nodeSelection{table: table, states: map[string]int{}}
	for _, n := range table.nodes {
		inPartition := filter.Partition == "" || slices.Contains(n.Partitions, filter.Partition)
		inGroup := filter.Group == "" || filter.Group == n.Group
		if !inPartition || !inGroup || !matchesName(n.Name) {
			continue
		}
		selected.states[n.State]++
		if n.ConditionCount > 0 {
			selected.states[v1.NodeUnhealthy]++
		}
		if filter.State == "" || filter.State == n.State || filter.State == v1.NodeUnhealthy && n.ConditionCount > 0 {
			selected.nodes = append(selected.nodes, n)
		}
	}
	return selected, nil
}

// page returns complete copies of at most limit summaries.
func (s *nodeSelection) page(snap *state.Snapshot, plan readmodel.Planner, offset, limit int) []v1.NodeSummary {
	rest := s.nodes[min(offset, len(s.nodes)):]
	page := make([]v1.NodeSummary, min(limit, len(rest)))
	gpus := readmodel.NewGPUs(snap, plan)
	for i := range page {
		page[i] = *rest[i]
		page[i].GPUStates = gpuStates(gpus, snap.NodeByName(rest[i].Name))
	}
	return page
}

// nodeCursor holds the last name of the previous page, so that nodes that arrive or leave do not shift the later pages.
const nodeCursor cursorFormat = "node %q"

func (l *nodeLister) list(_ context.Context, core service.Core, r *service.Request, q *v1.NodeSearch) (*v1.List[v1.NodeSummary], error) {
	snap := core.Snapshot()
	selected, err := l.selectNodes(core, r, snap, &q.NodeFilter)
	if err != nil {
		return nil, err
	}
	limit, err := pageSize(q.Limit, pages.MaxNodePage, pages.MaxNodePage)
	if err != nil {
		return nil, err
	}
	var after string
	if err := nodeCursor.decode(q.Cursor, &after); err != nil {
		return nil, err
	}
	offset := sort.Search(len(selected.nodes), func(i int) bool { return hostlist.Compare(selected.nodes[i].Name, after) > 0 })
	list := v1.NewList(selected.page(snap, core, offset, limit))
	if offset+limit < len(selected.nodes) {
		list.NextCursor = nodeCursor.encode(list.Items[limit-1].Name)
	}
	return &list, nil
}

func (l *nodeLister) nodeMap(_ context.Context, core service.Core, r *service.Request, q *pages.NodeMapQuery) (*pages.NodeMap, error) {
	snap := core.Snapshot()
	selected, err := l.selectNodes(core, r, snap, &q.NodeFilter)
	if err != nil {
		return nil, err
	}
	if q.Offset < 0 || q.Limit < 0 || q.Limit > pages.MaxNodePage {
		return nil, api.Errorf(api.ErrInvalid, "invalid page of nodes: want an offset of at least 0 and a limit from 0 to %d", pages.MaxNodePage)
	}
	m := &pages.NodeMap{
		Total:      len(selected.table.nodes),
		Matched:    len(selected.nodes),
		States:     selected.states,
		Partitions: selected.table.partitions,
		Grouping:   selected.table.grouping,
		Groups:     []pages.NodeGroup{},
	}
	if !snap.Rollout().HasEnded() {
		m.Rollout = describeRollout(snap, r, core.Now())
	}
	if q.Format != "table" {
		m.Groups = groupNodes(selected.nodes, selected.table.groups)
	}
	if err := sortNodes(selected.nodes, q.Sort); err != nil {
		return nil, err
	}
	addNodeRows(m, core, r, snap, selected.page(snap, core, q.Offset, q.Limit))
	return m, nil
}

// nodeNameMatcher matches the names in a hostlist, or else the names that contain pattern.
func nodeNameMatcher(pattern string) (func(string) bool, error) {
	pattern = strings.TrimSpace(pattern)
	if !strings.ContainsAny(pattern, "[], ") {
		pattern = strings.ToLower(pattern)
		return func(name string) bool { return pattern == "" || strings.Contains(strings.ToLower(name), pattern) }, nil
	}
	names, err := hostlist.Expand(pattern)
	if err != nil {
		return nil, &api.Error{Kind: api.ErrInvalid, Text: err.Error(), Hint: "Give part of a name, or a list such as n[1-4],n7."}
	}
	set := setof.List(names)
	return func(name string) bool { return set[name] }, nil
}

// groupNodes returns the groups that have any of the nodes, in the given order.
func groupNodes(nodes []*v1.NodeSummary, order []string) []pages.NodeGroup {
	members := map[string][]*v1.NodeSummary{}
	for _, n := range nodes {
		members[n.Group] = append(members[n.Group], n)
	}
	groups := make([]pages.NodeGroup, 0, len(members))
	for _, name := range order {
		nodes := members[name]
		if len(nodes) == 0 {
			continue
		}
		groups = append(groups, pages.NodeGroup{
			Name:          name,
			Names:         nodeColumn(nodes, func(n *v1.NodeSummary) string { return n.Name }),
			States:        nodeColumn(nodes, func(n *v1.NodeSummary) string { return n.State }),
			Conditions:    nodeColumn(nodes, func(n *v1.NodeSummary) int { return n.ConditionCount }),
			GPUs:          nodeColumn(nodes, func(n *v1.NodeSummary) int { return n.GPUs }),
			AllocatedGPUs: nodeColumn(nodes, func(n *v1.NodeSummary) int { return n.AllocatedGPUs }),
			CPUs:          nodeColumn(nodes, func(n *v1.NodeSummary) int { return n.CPUs }),
			AllocatedCPUs: nodeColumn(nodes, func(n *v1.NodeSummary) int { return n.AllocatedCPUs }),
			Utilization:   nodeColumn(nodes, nodeUtilization),
			Celsius:       nodeColumn(nodes, nodeTemperature),
		})
	}
	return groups
}

func nodeColumn[T any](nodes []*v1.NodeSummary, value func(*v1.NodeSummary) T) []T {
	column := make([]T, len(nodes))
	for i, n := range nodes {
		column[i] = value(n)
	}
	return column
}

func nodeUtilization(n *v1.NodeSummary) int {
	if n.Utilization == nil {
		return pages.NotMeasured
	}
	return *n.Utilization
}

func nodeTemperature(n *v1.NodeSummary) int {
	if n.Celsius == nil {
		return pages.NotMeasured
	}
	return *n.Celsius
}

// nodeUrgency ranks a node by how much it needs attention.
func nodeUrgency(n *v1.NodeSummary) int {
	state := n.State
	if n.ConditionCount > 0 && state != v1.NodeDown && state != v1.NodeDrain {
		state = v1.NodeUnhealthy
	}
	ascending := []string{v1.NodeOff, v1.NodeIdle, v1.NodeMixed, v1.NodeAllocated, v1.NodeReserved, v1.NodeUnknown, v1.NodeUnhealthy, v1.NodeDrain, v1.NodeDown}
	return slices.Index(ascending, state)
}

// sortNodes puts nodes that are sorted by name in the order of NodeMapQuery.Sort. Ties stay in order.
func sortNodes(nodes []*v1.NodeSummary, order string) error {
	field, descending := strings.CutPrefix(order, "-")
	var key func(*v1.NodeSummary) int
	switch field {
	case "", "name":
		if descending {
			slices.Reverse(nodes)
		}
		return nil
	case "state":
		key = nodeUrgency
	case "gpus":
		key = func(n *v1.NodeSummary) int { return n.AllocatedGPUs }
	case "cpus":
		key = func(n *v1.NodeSummary) int { return n.AllocatedCPUs }
	case "utilization":
		key = nodeUtilization
	case "temperature":
		key = nodeTemperature
	default:
		return api.Errorf(api.ErrInvalid, "cannot sort nodes by %.64q: want name, state, gpus, cpus, utilization or temperature", field)
	}
	// There are few distinct keys, so buckets are several times faster than a stable sort.
	buckets := map[int][]*v1.NodeSummary{}
	for _, n := range nodes {
		k := key(n)
		buckets[k] = append(buckets[k], n)
	}
	keys := slices.Sorted(maps.Keys(buckets))
	if descending {
		slices.Reverse(keys)
	}
	next := 0
	for _, k := range keys {
		next += copy(nodes[next:], buckets[k])
	}
	return nil
}
