package fit

import (
	"maps"
	"slices"

	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
	"muster/sched/demand"
	"muster/sched/view"
)

const (
	// maxListedPerNode bounds the total size of the cached candidate sets, per node. Requests that
	// name or exclude nodes each have their own set.
	maxListedPerNode = 200
	// minCachedCycles is how long a cache is kept even if it is over that bound. The queue itself may
	// need that many sets, and would otherwise have everything computed again in each cycle.
	minCachedCycles = 100
)

// cluster caches the data that follows from the nodes, partitions and topologies alone.
type cluster struct {
	view  *view.View
	hosts []*placement.Host

	// The configuration that the cache is valid for.
	policy     *partition.Policy
	partitions []view.Partition
	topologies []*partition.Topology

	groups     []int32 // by node; requests cannot tell the nodes of a group apart
	groupCount int
	rankStarts []int // index of the first node of each rank
	runEnds    []int // by node; the end of its run of neighbors with the same group and rank
	offNodes   []int // powering down, powered down or powering up
	byID       map[job.NodeID]int
	byName     map[string]int // built on demand

	hasGPUs, hasShards bool
	fleet              *demand.Fleet // nil if no node has numbered accelerators
	gpuTypes           []int         // by node, as the fleet numbers them

	networks        map[string]*network
	sets            map[candidateKey]*candidateSet
	filters         filterEncoder
	usable          []int // scratch space of filterNodes
	listed          int   // nodes in all the sets
	setsOfThisCycle bool  // some sets belong to advance reservations
}

func newCluster(v *view.View) *cluster {
	c := &cluster{
		view:       v,
		policy:     v.Policy,
		partitions: v.Partitions,
		topologies: v.Topologies,
		byID:       make(map[job.NodeID]int, len(v.Nodes)),
		networks:   map[string]*network{},
		sets:       map[candidateKey]*candidateSet{},
	}
	groupOf := map[string]int32{}
	var records []*partition.Node
	for i := range v.Nodes {
		h := v.Nodes[i].Host
		group, known := groupOf[h.EquivalenceKey()]
		if !known {
			group = int32(len(groupOf))
			groupOf[h.EquivalenceKey()] = group
		}
		if i == 0 || h.Rank != c.hosts[i-1].Rank {
			c.rankStarts = append(c.rankStarts, i)
		}
		if h.Rank.Power() > 0 {
			c.offNodes = append(c.offNodes, i)
		}
		records = append(records, h.Node)
		c.hosts = append(c.hosts, h)
		c.groups = append(c.groups, group)
		c.byID[h.Node.ID] = i
		c.hasGPUs = c.hasGPUs || len(h.GPUs) > 0
		c.hasShards = c.hasShards || h.ShardKind() >= 0
	}
	c.groupCount = len(groupOf)
	c.runEnds = runEnds(len(records), func(a, b int) bool {
		return c.groups[a] == c.groups[b] && c.hosts[a].Rank == c.hosts[b].Rank
	})

	c.fleet = demand.NewFleet(slices.Values(records))
	if c.fleet != nil {
		for _, n := range records {
			c.gpuTypes = append(c.gpuTypes, c.fleet.Type(n))
		}
	}
	return c
}

// matches reports whether the nodes and partitions of v are unchanged as far as requests can tell.
func (c *cluster) matches(v *view.View) bool {
	samePartitions := len(c.partitions) == len(v.Partitions) && (len(v.Partitions) == 0 || &c.partitions[0] == &v.Partitions[0])
	sameConfig := samePartitions && c.policy == v.Policy && slices.Equal(c.topologies, v.Topologies)
	if !sameConfig || len(c.hosts) != len(v.Nodes) {
		return false
	}
	for i, old := range c.hosts {
		h := v.Nodes[i].Host
		if h == old {
			continue
		}
		sameNode := h.Node.ID == old.Node.ID && h.Node.Name == old.Node.Name && h.Rank == old.Rank && h.Node.Domain == old.Node.Domain
		if !sameNode || h.EquivalenceKey() != old.EquivalenceKey() {
			return false
		}
		c.hosts[i] = h
	}
	return true
}

// begin drops the sets of advance reservations, whose nodes may have changed.
func (c *cluster) begin(v *view.View) {
	c.view = v
	if c.setsOfThisCycle {
		maps.DeleteFunc(c.sets, func(key candidateKey, _ *candidateSet) bool { return key.reservation != nil })
		c.setsOfThisCycle = false
	}
}

// rankRange returns the range of node indexes of the kth lowest rank.
func (c *cluster) rankRange(k int) (first, end int) {
	if k+1 < len(c.rankStarts) {
		return c.rankStarts[k], c.rankStarts[k+1]
	}
	return c.rankStarts[k], len(c.hosts)
}

// rankRangeOf returns the range of node indexes from the lowest to the highest rank of a
// placement.
func (c *cluster) rankRangeOf(nodes []placement.Assignment) (first, end int) {
	first = len(c.hosts)
	for i := range nodes {
		next, _ := slices.BinarySearch(c.rankStarts, nodes[i].Candidate+1)
		from, to := c.rankRange(next - 1)
		first = min(first, from)
		end = max(end, to)
	}
	return first, end
}

// nodesNamed returns the indexes of the named nodes that exist.
func (c *cluster) nodesNamed(names []string) *bitset.Set {
	if c.byName == nil && len(names) > 0 {
		c.byName = make(map[string]int, len(c.hosts))
		for i, h := range c.hosts {
			c.byName[h.Node.Name] = i
		}
	}
	nodes := &bitset.Set{}
	for _, name := range names {
		if i, ok := c.byName[name]; ok {
			nodes.Add(i)
		}
	}
	return nodes
}

// nodesOf returns the indexes of an advance reservation's nodes.
func (c *cluster) nodesOf(r *partition.Reservation) *bitset.Set {
	nodes := &bitset.Set{}
	for _, id := range r.Nodes {
		if i, ok := c.byID[id]; ok {
			nodes.Add(i)
		}
	}
	return nodes
}
