package state

import (
	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
)

// assignFirstChannels gives channels to the allocation of list[i], which starts job r after the earlier
// components of its heterogeneous job.
func (m *Machine) assignFirstChannels(r *jobRow, list []*Start, i int) string {
	alloc := &list[i].Alloc
	for k := range alloc.Nodes {
		alloc.Nodes[k].Channel = 0
		alloc.Nodes[k].Acquire()
	}
	return m.assignChannels(&r.Job, alloc, list[:i]...)
}

// assignChannels gives an IMEX channel to each share of alloc that needs one and has none, and returns why it
// cannot, or "". alloc is the next allocation of job j, and is modified even then. Shares that j already runs on
// stay as they are. starting holds the allocations that the same command has assigned and not yet stored.
//
// A channel only has to be unique in its fabric, so that the pool is not a limit on the size of the cluster.
// As far as the pool allows, a job has the same number everywhere and no other job in the cluster has it, which
// keeps it unique if a node reports its domain late. A node without a domain gets only such numbers, and its
// jobs do without a channel rather than wait: most such nodes have no NVLink to others.
func (m *Machine) assignChannels(j *job.Job, alloc *job.Allocation, starting ...*Start) string {
	var a *channelAssigner
	for i := range alloc.Nodes {
		s := &alloc.Nodes[i]
		n := m.work.Node(s.Node)
		if n == nil || s.Channel != 0 || !s.IsRetained() {
			continue
		}
		pool := m.work.cluster.Policy.GRES.ChannelsFor(n, s)
		if pool == 0 || isRunningOn(j, s.Node) {
			continue
		}
		if a == nil {
			a = newChannelAssigner(&m.work, j, alloc)
			for _, other := range starting {
				a.exclude(&other.Alloc)
			}
		}
		s.Channel = a.assign(s, n.Domain.Fabric(), pool)
		if s.Channel == 0 && n.Domain.Fabric() != "" {
			return "node " + s.Name + ": no IMEX channel is free in its NVLink domain"
		}
	}
	return ""
}

// isRunningOn reports whether an active job holds a node, on which it has been launched with the channel it has.
func isRunningOn(j *job.Job, node job.NodeID) bool {
	if !j.State.IsActive() {
		return false
	}
	at := j.Alloc.ShareIndex(node)
	return at >= 0 && j.Alloc.Nodes[at].HoldsResources()
}

// channelAssigner holds the state of one call of assignChannels.
type channelAssigner struct {
	snap         *Snapshot
	job          *job.Job
	hasBlocks    bool
	isSingleNode bool

	assigned map[channelKey]uint32
	placed   map[placedChannel]bool // the values of assigned, and those of exclude
	ofGroup  map[uint32]uint32      // the channel that a group has in some fabric
	own      bitset.Set             // the channels of all groups
	unique   bitset.Set             // those of own that no other job in the cluster has
	held     map[string]*bitset.Set // by fabric; see heldIn
}

// channelKey identifies the shares of a job that must have the same channel; see job.Placement.ChannelGroup.
type channelKey struct {
	group  uint32
	fabric string
}

type placedChannel struct {
	channel uint32
	fabric  string
}

func newChannelAssigner(snap *Snapshot, j *job.Job, alloc *job.Allocation) *channelAssigner {
	a := &channelAssigner{
		snap: snap, job: j, isSingleNode: len(alloc.Nodes) == 1,
		assigned: map[channelKey]uint32{}, placed: map[placedChannel]bool{}, ofGroup: map[uint32]uint32{}, held: map[string]*bitset.Set{},
	}
	if p := snap.Partition(alloc.Partition); p != nil && j.Request.Placement.WantsChannelPerSegment() {
		t := snap.TopologyOf(p)
		a.hasBlocks = t != nil && t.Block
	}
	for i := range alloc.Nodes {
		s := &alloc.Nodes[i]
		if n := snap.Node(s.Node); n != nil && s.Channel != 0 && s.HoldsResources() {
			a.record(a.key(s, n.Domain.Fabric()), s.Channel)
		}
	}
	return a
}

// exclude keeps the job off the channels of an allocation that is not stored yet.
func (a *channelAssigner) exclude(other *job.Allocation) {
	for i := range other.Nodes {
		s := &other.Nodes[i]
		a.placed[placedChannel{s.Channel, a.snap.Node(s.Node).Domain.Fabric()}] = true
	}
}

func (a *channelAssigner) key(s *job.Share, fabric string) channelKey {
	return channelKey{a.job.Request.Placement.ChannelGroup(s, a.hasBlocks), fabric}
}

func (a *channelAssigner) record(key channelKey, channel uint32) {
	a.assigned[key] = channel
	if channel != 0 {
		a.ofGroup[key.group] = channel
		a.own.Add(int(channel))
		a.placed[placedChannel{channel, key.fabric}] = true
	}
}

// assign returns the channel of a share in a fabric whose channels are 1 to pool, or 0 if none is free.
func (a *channelAssigner) assign(s *job.Share, fabric string, pool uint32) uint32 {
	key := a.key(s, fabric)
	channel, ok := a.assigned[key]
	if !ok {
		channel = a.choose(key, pool)
		a.record(key, channel)
	}
	return channel
}

func (a *channelAssigner) choose(key channelKey, pool uint32) uint32 {
	if c := a.ofGroup[key.group]; c != 0 && c <= pool && a.isFree(c, key.fabric) {
		return c
	}
	if key.fabric == "" && a.isSingleNode && a.snap.channels.Len() >= partition.SingleNodeChannels(pool) {
		return 0
	}
	// The search begins at a different number for each job, so that a channel is not reused at once.
	candidate := func(i uint32) uint32 { return (uint32(a.job.ID-1)%pool+i)%pool + 1 }
	for i := range pool {
		if c := candidate(i); a.snap.channels.Get(uint64(c)) == nil && !a.own.Has(int(c)) {
			a.unique.Add(int(c))
			return c
		}
	}
	if key.fabric == "" {
		return 0
	}
	for i := range pool {
		if c := candidate(i); a.isFree(c, key.fabric) {
			return c
		}
	}
	return 0
}

// isFree reports whether no share in a fabric has channel c.
func (a *channelAssigner) isFree(c uint32, fabric string) bool {
	return !a.placed[placedChannel{c, fabric}] && (a.unique.Has(int(c)) || !a.heldIn(fabric).Has(int(c)))
}

// heldIn returns the channels that other jobs hold on the nodes of a fabric.
func (a *channelAssigner) heldIn(fabric string) *bitset.Set {
	held := a.held[fabric]
	if held != nil {
		return held
	}
	held = &bitset.Set{}
	a.held[fabric] = held
	for _, id := range a.snap.loadNetwork().fabrics[fabric] {
		for j := range a.snap.JobsOnNode(id) {
			if at := j.Alloc.ShareIndex(id); at >= 0 && j.ID != a.job.ID && j.Alloc.Nodes[at].HoldsResources() {
				held.Add(int(j.Alloc.Nodes[at].Channel))
			}
		}
	}
	return held
}
