package state

import (
	"slices"
	"strings"

	"muster/internal/bitset"
	"muster/internal/paged"
	"muster/job"
	"muster/partition"
)

// putNode stores a node record and updates the hash, the caches and the accounting events.
func (t *tables) putNode(n partition.Node) {
	id := uint64(n.ID)
	n.Since = t.work.now
	old := t.work.nodes.Get(id)
	if old == nil || !sameSize(&old.Node, &n) {
		t.invalidateAbsoluteLimits()
	}
	if old == nil || old.Declared != n.Declared || (old.Report == nil) != (n.Report == nil) {
		t.mayResizeDefaults = true
	}
	if old == nil || !sameKind(&old.Node, &n) {
		t.invalidateNodeCache()
	}
	if old != nil {
		t.work.hash.sub(old.hash)
		t.work.cpus -= uint64(old.Size().CPUs)
		t.trackNodeInterval(&old.Node, &n)
		t.trackUnresponsive(&old.Node, &n)
		t.emitNodeEvents(&old.Node, &n)
		t.queueNodeAlerts(&old.Node, &n)
	}
	row := &nodeRow{Node: n}
	row.hash = t.hasher.hashRecord(tableNodes, id, &row.Node)
	t.work.hash.add(row.hash)
	t.work.cpus += uint64(row.Size().CPUs)
	paged.Set(&t.work.nodes, t.epoch, id, row)
	t.changes.addNode(n.ID)
}

// deleteNode deletes the record of an existing node. The caller must then call setNodeOrder.
func (t *tables) deleteNode(id job.NodeID) {
	row := t.work.nodes.Get(uint64(id))
	t.work.hash.sub(row.hash)
	t.work.cpus -= uint64(row.Size().CPUs)
	paged.Set(&t.work.nodes, t.epoch, uint64(id), nil)
}

// setNodeOrder replaces the list of nodes and rebuilds the data derived from it.
func (t *tables) setNodeOrder(order []job.NodeID) {
	t.work.order = order
	t.mayResizeDefaults = true
	t.invalidateAbsoluteLimits()
	t.invalidateNodeCache()
	t.indexNodeNames()
}

// indexNodeNames rebuilds the sorted name index that NodeByName searches.
func (t *tables) indexNodeNames() {
	names := make([]nodeName, 0, len(t.work.order))
	for _, id := range t.work.order {
		names = append(names, nodeName{t.work.Node(id).Name, id})
	}
	slices.SortFunc(names, func(a, b nodeName) int { return strings.Compare(a.name, b.name) })
	t.work.names = names
}

// NodeUse is the total of the unreleased shares that running, suspended and completing jobs hold
// on one node. It is derived from the job table and immutable once published.
type NodeUse struct {
	Cores            *bitset.Set // allocated cores; never nil
	CPUs             uint32      // allocated CPUs; a shared core counts once per job
	MemoryMB         uint64
	GRES             []GRESUse   // sorted by name, then type
	Jobs             uint32      // number of jobs on the node
	WholeNode        uint32      // number of jobs that hold the node exclusively
	PreemptSuspended uint32      // number of jobs suspended by preemption; their cores are not counted
	Shared           []SharedUse // oversubscribed cores, sorted by partition name

	epoch paged.Epoch // epoch that created the value and may modify it in place
}

// SharedUse tracks the cores of a node that jobs of one partition share with each other. Held[i]
// is the set of cores held by more than i jobs; the last set is never empty.
type SharedUse struct {
	Partition string
	Held      []*bitset.Set
}

// BusyCPUs returns the number of allocated CPUs on a node of the given size, counting shared CPUs
// once.
func (u *NodeUse) BusyCPUs(size *partition.Hardware) uint32 {
	if len(u.Shared) == 0 {
		return u.CPUs
	}
	return min(u.CPUs, uint32(u.Cores.Len())*uint32(size.ThreadsPerCore))
}

// GRESUse is the amount of one GRES that jobs hold on a node.
type GRESUse struct {
	Name, Type string
	Count      uint64
	Index      *bitset.Set // allocated device indices; nil for a GRES without device files
}

// updateAllocated updates the allocated node resources and licenses when record old is replaced by
// updated. Either may be nil.
func (t *tables) updateAllocated(old, updated *job.Job) {
	var before, after *job.Allocation
	if old != nil {
		before = old.Alloc
	}
	if updated != nil {
		after = updated.Alloc
	}
	if before == after {
		return
	}
	for s := range sharesOnlyIn(before, after) {
		t.removeShare(s, before.Partition)
	}
	for s := range sharesOnlyIn(after, before) {
		t.addShare(s, after.Partition)
	}
	held := before.HoldsNodes()
	holds := after.HoldsNodes()
	if held && holds && slices.Equal(before.Licenses, after.Licenses) {
		return
	}
	if held {
		t.countLicenses(before.Licenses, false)
	}
	if holds {
		t.countLicenses(after.Licenses, true)
	}
}

// sharesOnlyIn yields the unreleased shares of a that b does not hold in the same way. Shares are
// compared by position, so a share that has moved is yielded for both allocations.
func sharesOnlyIn(a, b *job.Allocation) func(yield func(*job.Share) bool) {
	return func(yield func(*job.Share) bool) {
		if a == nil {
			return
		}
		for i := range a.Nodes {
			s := &a.Nodes[i]
			if !s.HoldsResources() || holdsShareAt(b, i, s) {
				continue
			}
			if !yield(s) {
				return
			}
		}
	}
}

// holdsShareAt reports whether the share at index i of a holds the same resources as s.
func holdsShareAt(a *job.Allocation, i int, s *job.Share) bool {
	if a == nil || i >= len(a.Nodes) {
		return false
	}
	other := &a.Nodes[i]
	return other.Node == s.Node && other.HoldsResources() && other.PreemptSuspended == s.PreemptSuspended && other.Channel == s.Channel
}

// addShare adds the share of a job in partition part to the NodeUse of its node.
func (t *tables) addShare(s *job.Share, part string) {
	u := t.editUse(s.Node)
	u.Jobs++
	t.countChannel(s.Channel, 1)
	u.MemoryMB += s.MemoryMB
	u.addCores(s, part)
	for i := range s.GRES {
		d := &s.GRES[i]
		if d.Count == 0 { // not consumable
			continue
		}
		at, ok := u.findGRES(d.Name, d.Type)
		if !ok {
			u.GRES = slices.Insert(u.GRES, at, GRESUse{Name: d.Name, Type: d.Type})
		}
		use := &u.GRES[at]
		use.Count += d.Count
		if d.Index != nil {
			use.Index = use.Index.Clone()
			use.Index.Union(d.Index)
		}
	}
	paged.Set(&t.work.uses, t.epoch, uint64(s.Node), u)
}

// removeShare reverses addShare.
func (t *tables) removeShare(s *job.Share, part string) {
	u := t.editUse(s.Node)
	u.Jobs--
	t.countChannel(s.Channel, -1)
	u.MemoryMB -= s.MemoryMB
	u.removeCores(s, part)
	for i := range s.GRES {
		d := &s.GRES[i]
		if d.Count == 0 { // not consumable
			continue
		}
		at, _ := u.findGRES(d.Name, d.Type)
		use := &u.GRES[at]
		use.Count -= d.Count
		if d.Index != nil {
			use.Index = use.Index.Clone()
			use.Index.Subtract(d.Index)
		}
		if use.Count == 0 {
			u.GRES = slices.Delete(u.GRES, at, at+1)
		}
	}
	if u.Jobs == 0 {
		t.freeUses = append(t.freeUses, u)
		u = nil
	}
	paged.Set(&t.work.uses, t.epoch, uint64(s.Node), u)
}

// editUse returns a mutable NodeUse for a node. It copies the existing value unless that was
// created in the current epoch.
func (t *tables) editUse(id job.NodeID) *NodeUse {
	old := t.work.uses.Get(uint64(id))
	if old != nil && old.epoch == t.epoch {
		return old
	}
	if last := len(t.freeUses) - 1; old == nil && last >= 0 {
		u := t.freeUses[last]
		t.freeUses = t.freeUses[:last]
		u.Cores.Clear()
		*u = NodeUse{Cores: u.Cores, epoch: t.epoch}
		return u
	}
	u := &NodeUse{}
	if old != nil {
		*u = *old
		u.GRES = slices.Clone(old.GRES)
	}
	u.Cores = u.Cores.Clone()
	u.epoch = t.epoch
	return u
}

// findGRES returns the index of a GRES in the sorted list, or the index to insert it at, and
// whether it was found.
func (u *NodeUse) findGRES(name, typ string) (int, bool) {
	return slices.BinarySearchFunc(u.GRES, GRESUse{Name: name, Type: typ}, func(a, b GRESUse) int {
		if c := strings.Compare(a.Name, b.Name); c != 0 {
			return c
		}
		return strings.Compare(a.Type, b.Type)
	})
}

// countLicenses adds licenses to those in use, or subtracts them if add is false.
func (t *tables) countLicenses(list []job.License, add bool) {
	for _, l := range list {
		next := slices.Clone(t.work.licenses)
		i, ok := slices.BinarySearchFunc(next, l.Name, func(x job.License, n string) int { return strings.Compare(x.Name, n) })
		if !ok {
			next = slices.Insert(next, i, job.License{Name: l.Name})
		}
		if add {
			next[i].Count += l.Count
		} else {
			next[i].Count -= l.Count
		}
		if next[i].Count == 0 {
			next = slices.Delete(next, i, i+1)
		}
		t.work.licenses = next
	}
}

// countChannel adds delta to the number of shares that hold a channel.
func (t *tables) countChannel(channel uint32, delta int) {
	if channel == 0 {
		return
	}
	count := new(delta)
	if old := t.work.channels.Get(uint64(channel)); old != nil {
		*count += *old
	}
	if *count == 0 {
		count = nil
	}
	paged.Set(&t.work.channels, t.epoch, uint64(channel), count)
}
