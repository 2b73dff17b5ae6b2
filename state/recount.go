package state

import (
	"slices"
	"strings"

	"muster/job"
)

// recount brings what jobs hold, of nodes and of licences, from one record of a
// job to the next. Either may be nil.
func (t *tables) recount(old, now *job.Job) {
	var before, after *job.Allocation
	if old != nil {
		before = old.Alloc
	}
	if now != nil {
		after = now.Alloc
	}
	if before == after {
		return
	}
	for s := range onlyIn(before, after) {
		t.release(s, before.Partition)
	}
	for s := range onlyIn(after, before) {
		t.occupy(s, after.Partition)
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

// onlyIn yields the shares that a holds and b does not, or not in the same way. A job keeps the order of
// its nodes, so shares are compared place by place.
func onlyIn(a, b *job.Allocation) func(yield func(*job.Share) bool) {
	return func(yield func(*job.Share) bool) {
		if a == nil {
			return
		}
		for i := range a.Nodes {
			s := &a.Nodes[i]
			if s.Released || b != nil && i < len(b.Nodes) && b.Nodes[i].Node == s.Node && !b.Nodes[i].Released && b.Nodes[i].Parked == s.Parked {
				continue
			}
			if !yield(s) {
				return
			}
		}
	}
}

// occupy adds a share of a job in a partition to what is held of its node.
func (t *tables) occupy(s *job.Share, part string) {
	u := t.editUse(s.Node)
	u.Jobs++
	u.MemoryMB += s.MemoryMB
	u.giveCores(s, part)
	for i := range s.Devices {
		d := &s.Devices[i]
		at, ok := u.device(d.Name, d.Type)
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

// release takes a share off what is held of its node.
func (t *tables) release(s *job.Share, part string) {
	u := t.editUse(s.Node)
	u.Jobs--
	u.MemoryMB -= s.MemoryMB
	u.takeCores(s, part)
	for i := range s.Devices {
		d := &s.Devices[i]
		at, _ := u.device(d.Name, d.Type)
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
		t.spareUses = append(t.spareUses, u)
		u = nil
	}
	t.work.uses.Set(t.epoch, uint64(s.Node), u)
}

// editUse is the use of a node for a change: a copy, unless it was made since the last root.
func (t *tables) editUse(id job.NodeID) *NodeUse {
	old := t.work.uses.Get(uint64(id))
	if old != nil && old.made == t.epoch {
		return old
	}
	if last := len(t.spareUses) - 1; old == nil && last >= 0 {
		u := t.spareUses[last]
		t.spareUses = t.spareUses[:last]
		u.Cores.Clear()
		*u = NodeUse{Cores: u.Cores, made: t.epoch}
		return u
	}
	u := &NodeUse{}
	if old != nil {
		*u = *old
		u.Devices = slices.Clone(old.Devices)
	}
	u.Cores = u.Cores.Clone()
	u.made = t.epoch
	return u
}

// device finds the place of a kind of device in the sorted list.
func (u *NodeUse) device(name, typ string) (int, bool) {
	return slices.BinarySearchFunc(u.Devices, DeviceUse{Name: name, Type: typ}, func(a, b DeviceUse) int {
		if c := strings.Compare(a.Name, b.Name); c != 0 {
			return c
		}
		return strings.Compare(a.Type, b.Type)
	})
}

// countLicenses adds licences to those in use, or takes them off.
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

// recountArray brings the counts of an array from one row of it to the next.
func (t *tables) recountArray(old, now *jobRow) {
	r := now
	if r == nil {
		r = old
	}
	if r.Array.JobID == 0 {
		return
	}
	u := t.work.ArrayUse(r.Array.JobID)
	u.ID = r.Array.JobID
	if u.over() {
		t.work.indices.delete(byFinish, u.finished())
	}
	if old != nil {
		*u.class(&old.Job) -= old.tasks
	}
	if now != nil {
		*u.class(&now.Job) += now.tasks
		if now.Terminal() {
			u.LastEnd = max(u.LastEnd, now.Times.End)
		}
	}
	if u.over() {
		t.work.indices.set(byFinish, u.finished())
	}
	next := &u
	if u.tasks() == 0 {
		next = nil
	}
	t.work.arrays.Set(t.epoch, uint64(u.ID), next)
}

// tasks is the number of tasks in memory.
func (u *ArrayUse) tasks() uint32 { return u.Waiting + u.Active + u.Good + u.Bad }

// over tells whether there are tasks and nothing more happens to any.
func (u *ArrayUse) over() bool { return u.Waiting+u.Active == 0 && u.Good+u.Bad > 0 }

// finished is the entry in byFinish of an array that is over.
func (u *ArrayUse) finished() key { return key{uint64(u.LastEnd), uint64(u.ID)} }

// class is the count that a record belongs to.
func (u *ArrayUse) class(j *job.Job) *uint32 {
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

// refinish keeps byFinish for a plain job. Of an array see recountArray.
func (t *tables) refinish(old, now *job.Job) {
	if old != nil {
		if e, was := finished(old); was {
			t.work.indices.delete(byFinish, e)
		}
	}
	if now != nil {
		if e, is := finished(now); is {
			t.work.indices.set(byFinish, e)
		}
	}
}
