// Package fit places one job: it finds the nodes on which a request fits at a given time, or the
// earliest time at which it fits, and turns a placement into an allocation of cores and devices.
//
// Placement first filters the nodes, by the request's constraints and then by their free resources
// in the availability profile. It then chooses among the remaining candidates by score and
// topology. Whether a job may start at all, and in which order, is decided by package sched.
package fit

import (
	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
	"muster/sched/profile"
	"muster/sched/view"
)

// Finder places jobs during scheduling cycles. It caches data derived only from the nodes and
// partitions, and can be reused for as long as Matches reports true. It is not safe for concurrent
// use.
type Finder struct {
	cluster *cluster
	profile *profile.Profile

	// State of the current cycle.
	view      *view.View
	now       job.Time
	cycle     uint32 // counts the calls of Begin
	allocator allocator
	pools     map[*partition.Reservation]*pool
	owners    nodeOwners
	states    nodeStates
	ranking   ranking
	power     powerStates
	sockets   map[int][]socketClaim // by node
	channels  map[string]*fabric    // by partition.Domain.Fabric; nil until needed
	freed     []job.Time            // see NoteFreed

	// Buffers.
	selector   selector
	candidates []placement.Candidate
	free       placement.Resources
	share      placement.NodeShare
}

// NewFinder returns a Finder for views like v. useGrid selects the profile's grid, which pays off
// on large clusters.
func NewFinder(v *view.View, useGrid bool) *Finder {
	c := newCluster(v)
	f := &Finder{cluster: c, profile: profile.New(v, c.groups, useGrid)}
	f.allocator.nodes = make([]nodeUsage, len(v.Nodes))
	f.owners.unownedVersion = make([]uint64, len(v.Nodes))
	f.states = nodeStates{
		cluster:    c,
		profile:    f.profile,
		allocator:  &f.allocator,
		nodes:      make([]nodeState, len(v.Nodes)),
		idleInUnit: map[*network][]int{},
		distances:  map[linkKey]int{},
	}
	f.ranking = ranking{used: profile.NewMask(len(v.Nodes)), idle: profile.NewMask(len(v.Nodes))}
	return f
}

// Matches reports whether the Finder can be used for v.
func (f *Finder) Matches(v *view.View, useGrid bool) bool {
	isOvergrown := f.cycle >= minCachedCycles && f.cluster.listed > maxListedPerNode*len(v.Nodes)
	return !isOvergrown && f.profile.HasGrid() == useGrid && f.cluster.matches(v)
}

// Begin starts a cycle, with the resources that running jobs and advance reservations leave free.
func (f *Finder) Begin(v *view.View, now job.Time) {
	f.view = v
	f.now = now
	f.cycle++
	f.cluster.begin(v)
	f.allocator.begin(v, now)
	f.owners.begin()
	f.states.begin(f.cycle, now)
	f.ranking.steps = 0
	f.ranking.shareChecks = 0
	f.sockets = nil
	f.channels = nil
	f.freed = nil

	f.profile.Reset(v, now, f.NodeIndex)
	f.beginPower()
	f.fillPools()
	f.fenceRunningJobs()
	f.profile.BuildIndex()
}

// Profile returns the cycle's availability profile.
func (f *Finder) Profile() *profile.Profile { return f.profile }

// NodeIndex returns the index of a node in the view.
func (f *Finder) NodeIndex(id job.NodeID) (int, bool) {
	node, ok := f.cluster.byID[id]
	return node, ok
}

func (f *Finder) host(node int) *placement.Host { return f.view.Nodes[node].Host }

// Slot is a placement of a job during the interval [Start, End).
type Slot struct {
	Start, End job.Time
	Ready      job.Time // when its nodes have booted and Limit begins to count; not before Start
	Limit      job.Minutes
	Nodes      []placement.Assignment // Candidate is the node's index in the view
	Licenses   []job.License

	extra    []profile.Claim // resources that the job blocks without being allocated them
	pool     *pool           // of the advance reservation that supplies an immediate start
	fromPool *poolShare      // set by Reserve
}

// AllNodes calls f for each node on which the slot takes or blocks resources.
func (s *Slot) AllNodes(f func(node int)) {
	for i := range s.Nodes {
		f(s.Nodes[i].Candidate)
	}
	for _, c := range s.extra {
		for i := range c.Nodes {
			f(c.Nodes[i].Candidate)
		}
	}
}

// NodeSet returns the nodes of AllNodes.
func (s *Slot) NodeSet() *bitset.Set {
	nodes := &bitset.Set{}
	s.AllNodes(nodes.Add)
	return nodes
}

func (s *Slot) claim() profile.Claim {
	return profile.Claim{Start: s.Start, End: s.End, Nodes: s.Nodes, Licenses: s.Licenses}
}

// block adds resources of one node to the slot, from the given time to its end.
func (s *Slot) block(node int, from job.Time, r placement.Resources) {
	nodes := []placement.Assignment{{Candidate: node, NodeShare: placement.NodeShare{Resources: r}}}
	s.extra = append(s.extra, profile.Claim{Start: from, End: s.End, Nodes: nodes})
}

// Reserve takes a slot's resources from the profile.
func (f *Finder) Reserve(s *Slot) {
	if f.cluster.hasShards {
		if s.Start > f.now {
			f.chooseBookedGPUs(s)
		}
		f.allocator.book(s)
	}
	claim := s.claim()
	if s.pool != nil {
		s.fromPool = s.pool.take(s)
		claim = s.fromPool.remainder(s)
	}
	f.profile.Reserve(claim)
	for _, c := range s.extra {
		f.profile.Reserve(c)
	}
}

// Release undoes Reserve.
func (f *Finder) Release(s *Slot) {
	f.allocator.unbook(s)
	claim := s.claim()
	if s.fromPool != nil {
		s.pool.giveBack(s, s.fromPool)
		claim = s.fromPool.remainder(s)
	}
	f.profile.Release(claim)
	for _, c := range s.extra {
		f.profile.Release(c)
	}
}

// Shorten lowers the time limit of a slot that has not been reserved yet.
func (s *Slot) Shorten(q *Query, limit job.Minutes) {
	s.Limit = limit
	s.End = q.EndOf(s.Ready, limit)
	var extra []profile.Claim
	for _, c := range s.extra {
		if c.Start < s.End {
			c.End = s.End
			extra = append(extra, c)
		}
	}
	s.extra = extra
}
