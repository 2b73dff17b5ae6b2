package reshape

import (
	"cmp"
	"slices"

	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
	"muster/sched/view"
)

// PoolChange is the new pool membership of one node. Partition and State are zero if the node leaves
// its pool.
type PoolChange struct {
	Node      job.NodeID
	Partition string
	State     partition.SpareState
}

// Refill returns the changes that give each partition's spare pool its configured size, as far as
// there are healthy nodes. It never preempts: if every node runs non-preemptible jobs, the node on
// which they end first joins as SpareDraining. The keys of held are nodes that recoveries have set
// aside; they do not join a pool.
func Refill(v *view.View, now job.Time, held map[job.NodeID]job.ID) []PoolChange {
	r := &refiller{view: v, now: now, held: held, wanted: map[int]PoolChange{}}
	for _, resv := range v.Reservations {
		r.noteReservation(resv.At(now))
	}
	for i := range v.Partitions {
		if v.Partitions[i].SpareNodes > 0 {
			r.fill(&v.Partitions[i])
		}
	}
	var changes []PoolChange
	for node := range v.Nodes {
		n := v.Nodes[node].Host.Node
		want := r.wanted[node]
		if n.SparePool != want.Partition || n.SpareState != want.State {
			want.Node = n.ID
			changes = append(changes, want)
		}
	}
	return changes
}

// refiller holds the state of one call of Refill.
type refiller struct {
	view   *view.View
	now    job.Time
	held   map[job.NodeID]job.ID
	wanted map[int]PoolChange // the members chosen so far, by node index

	// IDs of the nodes in active advance reservations, and in future ones other than maintenance.
	reservedNow, reservedLater bitset.Set
}

func (r *refiller) noteReservation(resv *partition.Reservation) {
	for _, id := range resv.Nodes {
		if resv.Active(r.now) {
			r.reservedNow.Add(int(id))
		} else if resv.Overlaps(r.now, 0) && !resv.IsMaintenance() {
			r.reservedLater.Add(int(id))
		}
	}
}

// poolCandidate is a healthy node that may be in a pool.
type poolCandidate struct {
	node      int
	state     partition.SpareState
	readyAt   job.Time // when the last job that must not be preempted ends; 0 if there is none
	isRisky   bool     // it is on probation or has a future advance reservation
	isMember  bool
	isOff     bool
	gpus      int64
	risk      int32
	leafIndex int // 1 + the index of its leaf; 0 outside the topology
}

// fill chooses the members of one partition's pool.
func (r *refiller) fill(p *view.Partition) {
	// Ready members stay, so the jobs on other nodes need not be examined if the pool is full.
	var members []poolCandidate
	for _, node := range p.Nodes {
		if r.view.Nodes[node].Host.Node.SparePool != p.Name || len(members) == int(p.SpareNodes) {
			continue
		}
		if c, ok := r.candidate(p, node); ok && c.readyAt == 0 && !c.isRisky {
			members = append(members, c)
			r.add(p, &c)
		}
	}
	if len(members) == int(p.SpareNodes) {
		return
	}

	leaves, leafCount := leavesByName(r.view, p)
	inLeaf := make([]int, 1+leafCount)
	for i := range members {
		inLeaf[leaves[r.view.Nodes[members[i].node].Host.Node.Name]]++
	}
	var candidates []poolCandidate
	for _, node := range p.Nodes {
		if c, ok := r.candidate(p, node); ok {
			c.leafIndex = leaves[r.view.Nodes[node].Host.Node.Name]
			candidates = append(candidates, c)
		}
	}
	for missing := int(p.SpareNodes) - len(members); missing > 0 && len(candidates) > 0; missing-- {
		best := 0
		for i := range candidates {
			if candidates[i].isBetter(&candidates[best], inLeaf) {
				best = i
			}
		}
		r.add(p, &candidates[best])
		inLeaf[candidates[best].leafIndex]++
		candidates = slices.Delete(candidates, best, best+1)
	}
}

func (r *refiller) add(p *view.Partition, c *poolCandidate) {
	r.wanted[c.node] = PoolChange{Partition: p.Name, State: c.state}
}

// isBetter reports whether c is a better pool node than other. inLeaf counts the members by leaf.
func (c *poolCandidate) isBetter(other *poolCandidate, inLeaf []int) bool {
	if c.readyAt != other.readyAt {
		return c.readyAt < other.readyAt
	}
	return cmp.Or(
		compareBools(c.isRisky, other.isRisky),
		compareBools(!c.isMember, !other.isMember),
		cmp.Compare(other.gpus, c.gpus),
		compareBools(c.isOff, other.isOff),
		cmp.Compare(inLeaf[c.leafIndex], inLeaf[other.leafIndex]),
		cmp.Compare(c.state, other.state),
		cmp.Compare(c.risk, other.risk),
		cmp.Compare(other.node, c.node), // jobs prefer the first nodes
	) < 0
}

// candidate describes a node of partition p, and reports whether it can be added to the pool.
func (r *refiller) candidate(p *view.Partition, node int) (c poolCandidate, ok bool) {
	h := r.view.Nodes[node].Host
	n := h.Node
	isMember := n.SparePool == p.Name
	_, isChosen := r.wanted[node]
	isTaken := !isMember && (n.SparePool != "" || r.held[n.ID] != 0)
	if isChosen || isTaken || !n.Available() || h.IsDegraded() || r.reservedNow.Has(int(n.ID)) {
		return c, false
	}
	total := h.Total()
	c = poolCandidate{
		node:     node,
		state:    partition.SpareIdle,
		isRisky:  n.Health.OnProbation(r.now) || r.reservedLater.Has(int(n.ID)),
		isMember: isMember,
		isOff:    n.IsOff(),
		gpus:     h.CountGPUs(&total),
		risk:     n.Health.Risk(r.now),
	}
	allocs := r.view.Nodes[node].Allocs
	for i := range allocs {
		a := &allocs[i]
		if isLeaving(a) || r.view.MayUseSparePools(a.Record, r.view.PartitionIndex(a.Partition)) {
			c.state = partition.SpareLent
			continue
		}
		if a.Resources.Cores == h.Cores && !a.Share.Shared {
			return c, false // no job can start there, and the node is considered again once it is free
		}
		c.readyAt = max(c.readyAt, view.OrNever(a.Until))
	}
	if c.readyAt != 0 {
		c.state = partition.SpareDraining
	}
	return c, true
}

// isLeaving reports whether a job is already terminating on a node.
func isLeaving(a *view.NodeAlloc) bool {
	return !a.Record.IsPreemptible() || a.Share.IsLeaving() || a.Share.HasFailed()
}

// leavesByName maps each node of a partition's topology to 1 + the index of its leaf, and returns the
// number of leaves.
func leavesByName(v *view.View, p *view.Partition) (leaves map[string]int, count int) {
	t := v.TopologyOf(p)
	if t == nil {
		return nil, 0
	}
	leaves = make(map[string]int, len(p.Nodes))
	for i, leaf := range t.Leaves {
		for _, name := range leaf.Nodes {
			leaves[name] = 1 + i
		}
	}
	return leaves, len(t.Leaves)
}
