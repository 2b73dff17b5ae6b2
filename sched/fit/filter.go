package fit

import (
	"slices"

	"muster/internal/bitset"
	"muster/internal/version"
	"muster/internal/wire"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
	"muster/sched/profile"
	"muster/sched/view"
)

// candidateSet holds the nodes of a partition that meet a request's static constraints: features,
// hardware, and the node lists. All classes with the same constraints share one set.
type candidateSet struct {
	nodes       *profile.NodeSet
	kinds       []nodeKind               // by first appearance
	unavailable []int                    // nodes that match but are down, drained, too degraded, too old or avoided
	pooled      []int                    // nodes that match but are in a spare pool
	missing     []string                 // required nodes that cannot be used
	subsets     map[string]*candidateSet // see capableOf
	memo        setMemo

	restrictsCores bool // some nodes have cores that only jobs with GPUs may use
}

// nodeKind summarizes the nodes of a set that belong to one group.
type nodeKind struct {
	group int32
	first int // index of the first node
	host  *placement.Host
	count int
}

// hosts yields one host of each kind.
func (s *candidateSet) hosts(yield func(*placement.Host) bool) {
	for _, k := range s.kinds {
		if !yield(k.host) {
			return
		}
	}
}

// candidateKey holds everything that decides which nodes a request may use.
type candidateKey struct {
	partition       int
	reservation     *partition.Reservation
	request         string // see filterEncoder
	choosesFromList bool   // the job needs only some of the listed nodes
	onlyListed      bool   // the job can have no other nodes than the listed ones
	usesSparePools  bool
	version         version.Cluster
}

// filterEncoder encodes the shapes of requests without the fields that are known to rule out no node.
type filterEncoder struct {
	shape job.Request
	coder wire.Coder
	bytes []byte
}

func (e *filterEncoder) encode(r *job.Request) string {
	e.shape = view.Shape(r)
	q, s, p := &e.shape, &e.shape.Size, &e.shape.Placement
	q.Memory, q.GRES, q.Timing, q.Signal = job.Memory{}, job.GRESRequest{}, job.Timing{}, job.Signal{}
	q.Partitions, s.NodeCounts = nil, nil
	q.Reservation, q.Licenses, p.Dist, p.Hint, p.Network = "", "", "", "", ""
	s.MinNodes, s.MaxNodes, s.Tasks, s.MinCPUs, s.CPUsPerTask, s.TasksPerNode, s.TasksPerGPU, s.MinCPUsPerNode = 0, 0, 0, 0, 0, 0, 0, 0
	p.Switches, p.SwitchWait, p.Segment = 0, 0, 0
	q.Reboot, s.Overcommit, p.Contiguous, p.Spread, p.UseMinNodes = false, false, false, false, false
	p.SpreadSegments, p.ConsolidateSegments = false, false
	e.bytes = e.coder.Append(e.bytes[:0], q)
	return string(e.bytes)
}

// candidatesFor returns the nodes that a target may use. maxNodes is the most nodes that a job can
// have, or 0 if there is no bound.
func (c *cluster) candidatesFor(t Target, maxNodes int) *candidateSet {
	class := t.Class
	r := t.Reservation
	req := class.Request
	p := &req.Placement
	key := candidateKey{
		partition:       t.Partition,
		reservation:     r,
		request:         c.filters.encode(req),
		choosesFromList: placement.ChoosesFromNodelist(req),
		version:         class.Version,
		// A pool releases the nodes of an advance reservation when the reservation begins.
		usesSparePools: t.UsesSparePools || req.HealthTest != nil || r.ConfinesToNodes(),
	}
	listFillsJob := maxNodes > 0 && maxNodes <= len(p.Nodes)
	key.onlyListed = len(p.Nodes) > 0 && (key.choosesFromList || listFillsJob)

	set := c.sets[key]
	if set == nil {
		set = c.filterNodes(class, &key)
		c.sets[key] = set
		c.setsOfThisCycle = c.setsOfThisCycle || r != nil
	}
	return set
}

func (c *cluster) filterNodes(class *view.Class, key *candidateKey) *candidateSet {
	p := &class.Request.Placement
	listed := c.nodesNamed(p.Nodes)
	excluded := c.nodesNamed(p.Exclude)
	avoided := c.nodesNamed(p.Avoid)
	var reserved *bitset.Set
	if key.reservation.ConfinesToNodes() {
		reserved = c.nodesOf(key.reservation)
	}

	var unavailable, pooled []int
	usable := c.usable[:0]
	checked := make([]bool, c.groupCount)
	matches := make([]bool, c.groupCount)
	for _, node := range c.view.Partitions[key.partition].Nodes {
		if excluded.Has(node) || key.onlyListed && !listed.Has(node) || reserved != nil && !reserved.Has(node) {
			continue
		}
		h := c.hosts[node]
		group := c.groups[node]
		if !checked[group] {
			checked[group] = true
			matches[group] = placement.Suits(class.Request, h) && hasFeatures(h, class.Features)
		}
		switch {
		case !matches[group] && !h.Node.AwaitsHardware(): // which may turn out to suit the job
		case h.Node.AwaitsHardware(), !h.Node.AvailableFor(class.Request), h.Node.IsOlderThan(class.Version), avoided.Has(node):
			unavailable = append(unavailable, node)
		case h.Node.SparePool != "" && !key.usesSparePools:
			pooled = append(pooled, node)
		default:
			usable = append(usable, node)
		}
	}
	c.usable = usable
	usable = slices.Clone(usable)
	if p.Prefer != "" && class.Prefer != nil {
		usable = c.preferredFirst(usable, class.Prefer)
	}

	required := make([]bool, len(usable))
	for k, node := range usable {
		required[k] = listed.Has(node) && !key.choosesFromList
	}
	set := c.newCandidateSet(profile.NewNodeSet(len(c.hosts), usable, required))
	set.unavailable = unavailable
	set.pooled = pooled
	if !key.choosesFromList {
		set.missing = c.namesOutside(p.Nodes, set.nodes)
	}
	return set
}

// hasFeatures reports whether a node meets any alternative of a constraint. The constraint is nil
// if it could not be parsed.
func hasFeatures(h *placement.Host, c *partition.Constraint) bool {
	return c != nil && slices.ContainsFunc(c.Any, func(e partition.Expr) bool { return e.Matches(h.Node.ActiveFeatures()) })
}

// preferredFirst moves the nodes that match --prefer to the front, and otherwise keeps the order.
func (c *cluster) preferredFirst(nodes []int, prefer *partition.Constraint) []int {
	var preferred, others []int
	for _, node := range nodes {
		if hasFeatures(c.hosts[node], prefer) {
			preferred = append(preferred, node)
		} else {
			others = append(others, node)
		}
	}
	return append(preferred, others...)
}

// namesOutside returns the distinct names that are not those of nodes in the set.
func (c *cluster) namesOutside(names []string, set *profile.NodeSet) []string {
	var outside []string
	seen := map[string]bool{}
	for _, name := range names {
		node, exists := c.byName[name]
		if (!exists || !set.Mask.Has(node)) && !seen[name] {
			seen[name] = true
			outside = append(outside, name)
		}
	}
	return outside
}

func (c *cluster) newCandidateSet(nodes *profile.NodeSet) *candidateSet {
	set := &candidateSet{nodes: nodes}
	kindOf := make([]int, c.groupCount) // 1 + index in set.kinds
	for _, node := range nodes.List {
		group := c.groups[node]
		if kindOf[group] == 0 {
			set.kinds = append(set.kinds, nodeKind{group: group, first: node, host: c.hosts[node]})
			kindOf[group] = len(set.kinds)
			set.restrictsCores = set.restrictsCores || c.hosts[node].Restricted != nil
		}
		set.kinds[kindOf[group]-1].count++
	}
	c.listed += len(nodes.List)
	return set
}

// capableOf returns the subset of nodes that could take a share of a job if they were idle. A set
// with required nodes is returned as it is.
func (c *cluster) capableOf(set *candidateSet, need *placement.Requirements) *candidateSet {
	if len(set.nodes.Named) > 0 {
		return set
	}
	var share placement.NodeShare
	tasks := need.MinTasksPerNode()
	tooSmall := make([]byte, len(set.kinds)) // 0 or 1; also the key of the subset
	for k, kind := range set.kinds {
		total := kind.host.Total()
		if need.Capacity(kind.host, &total, tasks, &share) < tasks {
			tooSmall[k] = 1
		}
	}
	if !slices.Contains(tooSmall, 1) {
		return set
	}
	if subset := set.subsets[string(tooSmall)]; subset != nil {
		return subset
	}

	dropped := map[int32]bool{}
	for k, kind := range set.kinds {
		dropped[kind.group] = tooSmall[k] == 1
	}
	subset := c.newCandidateSet(set.nodes.Subset(func(node int) bool { return !dropped[c.groups[node]] }))
	subset.unavailable = slices.Clip(set.unavailable)
	for _, node := range set.nodes.List {
		if dropped[c.groups[node]] && c.hosts[node].IsDegraded() {
			subset.unavailable = append(subset.unavailable, node)
		}
	}
	subset.missing = set.missing
	subset.pooled = set.pooled
	if set.subsets == nil {
		set.subsets = map[string]*candidateSet{}
	}
	set.subsets[string(tooSmall)] = subset
	return subset
}
