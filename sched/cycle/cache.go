package cycle

import (
	"slices"

	"muster/accounting"
	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
	"muster/sched/fit"
	"muster/sched/queue"
	"muster/sched/view"
)

// maxIdleClasses is the number of classes that a Cache keeps while the queue is empty.
const maxIdleClasses = 1000

// Cache keeps data derived only from requests, nodes and partitions between cycles. It never
// changes a plan. The zero value is ready to use, by one cycle at a time.
type Cache struct {
	cycles  uint32
	finder  *fit.Finder
	queue   *queue.Builder
	classes []classState // by view.Class.Number
	kinds   []int        // see nodeKinds

	neighbors []bitset.Set  // see State.Neighbors
	waiters   []limitWaiter // the buffer of Limits.waiters, which can be as long as the queue

}

// classState caches data about a class in each of its partitions.
type classState struct {
	first  ClassPartition // inline, because a cycle reads it for every job
	others []ClassPartition
}

// ClassPartition is a class in one partition.
type ClassPartition struct {
	class     *view.Class
	query     *fit.Query        // outside of advance reservations and without a switch limit; may be nil
	requested *accounting.InUse // see Guarantees.MinimumUse; may be nil
	Limit     job.Minutes
	Index     int16 // in View.Partitions; -1 if the partition does not exist
	admitsAll bool  // the partition starts such jobs for every user
	// admitsSome is set if the partition starts such jobs for the users that it grants access.
	admitsSome bool
	// special is set if the request names advance reservations or has a switch limit.
	special bool
	// underGuarantees is set if guarantees, where they exist, apply to such jobs.
	underGuarantees bool
	// coveredIn is the last cycle in which the class belonged to a known contention group.
	coveredIn uint32

	// usesSparePools is set for the jobs that may use spare pools. That depends on more than the
	// request, so they have a variant of their own in onSparePools; see State.classIn.
	usesSparePools bool
	onSparePools   *ClassPartition
}

// begin prepares the cache for a cycle, and clears it if the cluster has changed.
func (cache *Cache) begin(v *view.View, now job.Time, useGrid bool) {
	cache.resetUnlessMatches(v, useGrid)
	cache.cycles++
	// Grow now, because the cycle keeps pointers into the slice.
	var highest uint32
	for i := range v.Pending {
		p := &v.Pending[i]
		highest = max(highest, p.ClassNumber)
		for k := range p.Components {
			highest = max(highest, p.Components[k].ClassNumber)
		}
	}
	if missing := int(highest) + 1 - len(cache.classes); missing > 0 {
		cache.classes = append(cache.classes, make([]classState, missing)...)
	}
	cache.finder.Begin(v, now)
}

func (cache *Cache) resetUnlessMatches(v *view.View, useGrid bool) {
	if cache.finder == nil || !cache.finder.Matches(v, useGrid) {
		*cache = Cache{finder: fit.NewFinder(v, useGrid), queue: queue.NewBuilder(v)}
	}
}

// nodeKinds returns a number for each node, which is the same for nodes with the same resources.
func (cache *Cache) nodeKinds(v *view.View) []int {
	var examples []*placement.Host
	for node := len(cache.kinds); node < len(v.Nodes); node++ {
		kind := slices.IndexFunc(examples, v.Nodes[node].Host.HasSameResources)
		if kind < 0 {
			kind = len(examples)
			examples = append(examples, v.Nodes[node].Host)
		}
		cache.kinds = append(cache.kinds, kind)
	}
	return cache.kinds
}

// Trim releases the classes of a long queue that has drained.
func (cache *Cache) Trim() {
	if len(cache.classes) > maxIdleClasses {
		*cache = Cache{}
	}
}

func newClassState(v *view.View, class *view.Class) classState {
	r := class.Request
	s := classState{first: ClassPartition{class: class, Index: -1}}
	for i, name := range r.Partitions {
		cp := ClassPartition{class: class, Index: int16(v.PartitionIndex(name)), special: r.Reservation != "" || r.Placement.Switches != 0}
		if cp.Index >= 0 {
			p := v.Partitions[cp.Index].Partition
			accepted := acceptsRequest(p, class)
			cp.Limit = p.TimeLimitFor(r)
			cp.underGuarantees = class.Invalid == "" && r.Reservation == "" && r.HealthTest == nil
			cp.admitsAll = accepted && !p.RestrictsAccess()
			cp.admitsSome = accepted && p.RestrictsAccess()
		}
		if i == 0 {
			s.first = cp
		} else {
			s.others = append(s.others, cp)
		}
	}
	return s
}

// acceptsRequest reports whether a partition certainly starts jobs of a class for the users that it
// admits. Requests that depend on the topology need the full check.
func acceptsRequest(p *partition.Partition, class *view.Class) bool {
	placement := &class.Request.Placement
	needsTopology := placement.Segment > 0 || placement.Sharing == job.ExclusiveTopo
	if class.Invalid != "" || needsTopology || p.StateReason() != job.ReasonNone {
		return false
	}
	reason, _ := p.CheckLimits(class.Request, partition.WaivedLimits{})
	return reason == job.ReasonNone
}

// classOf returns the cached state of a pending job's class.
func (c *State) classOf(p *view.PendingJob) *classState {
	number := int(p.ClassNumber)
	if number == 0 {
		s := c.unnumbered[p.Class]
		if s == nil {
			s = new(newClassState(c.View, p.Class))
			c.unnumbered[p.Class] = s
		}
		return s
	}
	s := &c.cache.classes[number]
	if s.first.class != p.Class {
		*s = newClassState(c.View, p.Class)
	}
	return s
}

// in returns the class's state in the partition with the given index, which it must name.
func (s *classState) in(index int16) *ClassPartition {
	for i := range s.others {
		if s.others[i].Index == index {
			return &s.others[i]
		}
	}
	return &s.first
}

// classIn returns the state of a job's class in the partition with the given index. The job must
// request that partition.
func (c *State) classIn(p *view.PendingJob, index int16) *ClassPartition {
	cp := c.classOf(p).in(index)
	if !c.lendsSpares || !c.View.MayUseSparePools(p.Job, int(cp.Index)) {
		return cp
	}
	if cp.onSparePools == nil {
		variant := *cp
		variant.query = nil
		variant.coveredIn = 0
		variant.usesSparePools = true
		cp.onSparePools = &variant
	}
	return cp.onSparePools
}

// QueryFor returns the query of a class in a partition that exists.
func (c *State) QueryFor(cp *ClassPartition, r *partition.Reservation, waitsForSwitches bool) *fit.Query {
	target := fit.Target{Class: cp.class, Partition: int(cp.Index), Reservation: r, WaitsForSwitches: waitsForSwitches, UsesSparePools: cp.usesSparePools}
	if r == nil && !waitsForSwitches {
		if cp.query == nil {
			cp.query = c.Finder.NewQuery(target)
		}
		c.Finder.Refresh(cp.query)
		return cp.query
	}
	return c.queryOfCycle(target)
}

// queryOfCycle returns the query for a target that is not kept from one cycle to the next.
func (c *State) queryOfCycle(target fit.Target) *fit.Query {
	q := c.queries[target]
	if q == nil {
		q = c.Finder.NewQuery(target)
		c.queries[target] = q
	}
	return q
}

// Neighbors returns for each partition the indexes of those in which its jobs can take resources: the partitions
// that share a node with it, a leaf (--exclusive=topo) or an NVLink fabric (IMEX channels), and itself.
func (c *State) Neighbors() []bitset.Set {
	cache, v := c.cache, c.View
	if cache.neighbors != nil {
		return cache.neighbors
	}
	type place struct {
		node, fabric string
		leaf         *partition.Leaf
	}
	leaves := map[string][]*partition.Leaf{} // by node name
	for _, t := range v.Topologies {
		for i := range t.Leaves {
			for _, name := range t.Leaves[i].Nodes {
				leaves[name] = append(leaves[name], &t.Leaves[i])
			}
		}
	}
	cache.neighbors = make([]bitset.Set, len(v.Partitions))
	present := map[place][]int{} // indexes of partitions
	meet := func(part int, at place) {
		if slices.Contains(present[at], part) {
			return
		}
		present[at] = append(present[at], part)
		for _, other := range present[at] {
			cache.neighbors[part].Add(other)
			cache.neighbors[other].Add(part)
		}
	}
	for part := range v.Partitions {
		cache.neighbors[part].Add(part)
		for _, node := range v.Partitions[part].Nodes {
			n := v.Nodes[node].Host.Node
			meet(part, place{node: n.Name})
			if n.Domain != "" {
				meet(part, place{fabric: n.Domain.Fabric()})
			}
			for _, leaf := range leaves[n.Name] {
				meet(part, place{leaf: leaf})
			}
		}
	}
	return cache.neighbors
}

// Queue is like queue.Builder.Build. The result is valid until the next use of cache.
func (cache *Cache) Queue(v *view.View, now job.Time) []queue.Entry {
	cache.resetUnlessMatches(v, len(v.Nodes) >= DefaultGridNodes)
	return cache.queue.Build(v, now)
}
