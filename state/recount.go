package state

import (
	"slices"
	"strings"

	"muster/job"
)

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
	held := before.Held()
	holds := after.Held()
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

// sharesOnlyIn yields the unreleased shares of a that b does not hold in the same way. A job never
// reorders its nodes, so shares are compared by position.
func sharesOnlyIn(a, b *job.Allocation) func(yield func(*job.Share) bool) {
	return func(yield func(*job.Share) bool) {
		if a == nil {
			return
		}
		for i := range a.Nodes {
			s := &a.Nodes[i]
			if s.Released || holdsShareAt(b, i, s) {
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
	return other.Node == s.Node && !other.Released && other.Parked == s.Parked
}

// addShare adds the share of a job in partition part to the NodeUse of its node.
func (t *tables) addShare(s *job.Share, part string) {
	u := t.editUse(s.Node)
	u.Jobs++
	u.MemoryMB += s.MemoryMB
	u.addCores(s, part)
	for i := range s.Devices {
		d := &s.Devices[i]
		at, ok := u.findGres(d.Name, d.Type)
		if !ok {
			u.Devices = slices.Insert(u.Devices, at, DeviceUse{Name: d.Name, Type: d.Type})
		}
		use := &u.Devices[at]
		use.Count += d.Count
		if d.Index != nil {
			use.Index = use.Index.Clone()
			use.Index.Union(d.Index)
		}
	}
	t.work.uses.Set(t.epoch, uint64(s.Node), u)
}

// removeShare reverses addShare.
func (t *tables) removeShare(s *job.Share, part string) {
	u := t.editUse(s.Node)
	u.Jobs--
	u.MemoryMB -= s.MemoryMB
	u.removeCores(s, part)
	for i := range s.Devices {
		d := &s.Devices[i]
		at, _ := u.findGres(d.Name, d.Type)
		use := &u.Devices[at]
		use.Count -= d.Count
		if d.Index != nil {
			use.Index = use.Index.Clone()
			use.Index.Subtract(d.Index)
		}
		if use.Count == 0 {
			u.Devices = slices.Delete(u.Devices, at, at+1)
		}
	}
	if u.Jobs == 0 {
		t.freeUses = append(t.freeUses, u)
		u = nil
	}
	t.work.uses.Set(t.epoch, uint64(s.Node), u)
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
		u.Devices = slices.Clone(old.Devices)
	}
	u.Cores = u.Cores.Clone()
	u.epoch = t.epoch
	return u
}

// findGres returns the index of a GRES in the sorted list, or the index to insert it at, and
// whether it was found.
func (u *NodeUse) findGres(name, typ string) (int, bool) {
	return slices.BinarySearchFunc(u.Devices, DeviceUse{Name: name, Type: typ}, func(a, b DeviceUse) int {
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

// updateArrayCounts updates an array's task counts when row old is replaced by updated. Either may
// be nil.
func (t *tables) updateArrayCounts(old, updated *jobRow) {
	r := updated
	if r == nil {
		r = old
	}
	if r.Array.JobID == 0 {
		return
	}
	u := t.work.ArrayUse(r.Array.JobID)
	u.ID = r.Array.JobID
	if u.isFinished() {
		t.work.indices.delete(byFinish, u.finishKey())
	}
	if old != nil {
		*u.counterFor(&old.Job) -= old.tasks
	}
	if updated != nil {
		*u.counterFor(&updated.Job) += updated.tasks
		if updated.Terminal() {
			u.LastEnd = max(u.LastEnd, updated.Times.End)
		}
	}
	if u.isFinished() {
		t.work.indices.set(byFinish, u.finishKey())
	}
	next := &u
	if u.total() == 0 {
		next = nil
	}
	t.work.arrays.Set(t.epoch, uint64(u.ID), next)
}

// total returns the number of tasks in memory.
func (u *ArrayUse) total() uint32 { return u.Waiting + u.Active + u.Good + u.Bad }

// isFinished reports whether the array has tasks and all of them are terminal.
func (u *ArrayUse) isFinished() bool { return u.Waiting+u.Active == 0 && u.Good+u.Bad > 0 }

// finishKey returns the byFinish key of a finished array.
func (u *ArrayUse) finishKey() indexKey { return indexKey{uint64(u.LastEnd), uint64(u.ID)} }

// counterFor returns the counter that a record of the array contributes to.
func (u *ArrayUse) counterFor(j *job.Job) *uint32 {
	switch {
	case j.State == job.Pending:
		return &u.Waiting
	case !j.Terminal():
		return &u.Active
	case j.State == job.Completed:
		return &u.Good
	}
	return &u.Bad
}

// updateFinishIndex maintains byFinish for jobs outside arrays. updateArrayCounts does so for
// arrays.
func (t *tables) updateFinishIndex(old, updated *job.Job) {
	if old != nil {
		if e, ok := finishKey(old); ok {
			t.work.indices.delete(byFinish, e)
		}
	}
	if updated != nil {
		if e, ok := finishKey(updated); ok {
			t.work.indices.set(byFinish, e)
		}
	}
}
