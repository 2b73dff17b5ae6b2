package state

import (
	"fmt"
	"slices"
	"strings"

	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
)

// This file counts the cores that jobs hold. Those that jobs of one partition share
// (OverSubscribe) are in the sets of NodeUse.Shared. A core of a job that shares goes into the first set that does not
// have it, and leaves the last one that has it.

// giveCores counts the cores of one more job of a partition.
func (u *NodeUse) giveCores(s *job.Share, part string) {
	if s.Parked {
		u.Parked++
		return
	}
	u.CPUs += s.CPUs
	if s.Whole {
		u.Whole++
	}
	u.Cores.Union(s.Cores)
	if s.Shared {
		u.lend(part, s.Cores)
	}
}

// takeCores counts those of one job less.
func (u *NodeUse) takeCores(s *job.Share, part string) {
	if s.Parked {
		u.Parked--
		return
	}
	u.CPUs -= s.CPUs
	if s.Whole {
		u.Whole--
	}
	if s.Shared {
		u.Cores.Subtract(u.takeBack(part, s.Cores))
	} else {
		u.Cores.Subtract(s.Cores)
	}
}

// mayHaveCores says why a job in a partition, in which so many may be on its cores,
// cannot have those of a share on a node of some size; "" if it can.
func (u *NodeUse) mayHaveCores(s *job.Share, part string, most int, size *partition.Shape) string {
	switch {
	case u.Whole > 0 || s.Whole && u.Jobs > u.Parked:
		return "a job has it for itself"
	case s.Shared && most < 2:
		return "partition " + part + " does not let others on its cores"
	case !s.Shared && u.BusyCPUs(size)+s.CPUs > size.CPUs:
		return fmt.Sprintf("%d CPUs are wanted, %d of %d are held", s.CPUs, u.BusyCPUs(size), size.CPUs)
	case !u.mayOverlap(s, part, most) || s.Cores.Max() >= size.Cores()-int(size.CoreSpec):
		return "cores are held or do not exist"
	}
	return ""
}

// park lets others have the cores of a suspended job, or with false gives them back to it.
func (r *jobRow) park(parked bool) {
	next := *r.Alloc
	next.Nodes = slices.Clone(next.Nodes)
	next.Halted = false
	for i := range next.Nodes {
		next.Nodes[i].Parked = parked
	}
	r.Alloc = &next
}

// halt notes whether a job that is suspended for others goes on by itself.
func (m *Machine) halt(r *jobRow, halted bool) {
	if r.Alloc.Halted == halted {
		return
	}
	next := *r.Alloc
	next.Halted = halted
	r.Alloc = &next
	m.put(r)
}

// parked tells whether others may have the cores of a suspended job.
func (r *jobRow) parked() bool {
	return r.Alloc != nil && len(r.Alloc.Nodes) > 0 && r.Alloc.Nodes[0].Parked
}

// mayGoOn says why a job whose cores others may have cannot have them back; "" if it can.
func (m *Machine) mayGoOn(r *jobRow) string {
	most := 1
	if p := m.work.partition(r.Alloc.Partition); p != nil {
		most = p.SharersOf(r.Request)
	}
	for i := range r.Alloc.Nodes {
		s := r.Alloc.Nodes[i]
		n := m.work.Node(s.Node)
		u := m.work.NodeUse(s.Node)
		if s.Released || n == nil || u == nil {
			continue
		}
		size := n.Size()
		if why := u.mayHaveCores(&s, r.Alloc.Partition, max(most, 2), &size); why != "" {
			return "node " + s.Name + ": " + why
		}
	}
	return ""
}

// sharedBy finds what jobs of a partition share.
func (u *NodeUse) sharedBy(part string) (int, bool) {
	return slices.BinarySearchFunc(u.Shared, part, func(x SharedUse, name string) int { return strings.Compare(x.Partition, name) })
}

// lend counts one more job on cores.
func (u *NodeUse) lend(part string, cores *bitset.Set) {
	at, ok := u.sharedBy(part)
	u.Shared = slices.Clone(u.Shared)
	if !ok {
		u.Shared = slices.Insert(u.Shared, at, SharedUse{Partition: part})
	}
	x := &u.Shared[at]
	x.Held = slices.Clone(x.Held)
	for i, rest := 0, cores; !rest.Empty(); i++ {
		if i == len(x.Held) {
			x.Held = append(x.Held, bitset.Of())
		}
		more := rest.Clone()
		more.Intersect(x.Held[i])
		x.Held[i] = x.Held[i].Clone()
		x.Held[i].Union(rest)
		rest = more
	}
}

// takeBack counts one job less on cores and returns those that nobody holds then.
func (u *NodeUse) takeBack(part string, cores *bitset.Set) (free *bitset.Set) {
	at, _ := u.sharedBy(part)
	u.Shared = slices.Clone(u.Shared)
	x := &u.Shared[at]
	x.Held = slices.Clone(x.Held)
	rest := cores.Clone()
	for i := len(x.Held) - 1; i >= 0; i-- {
		here := rest.Clone()
		here.Intersect(x.Held[i])
		rest.Subtract(here)
		x.Held[i] = x.Held[i].Clone()
		x.Held[i].Subtract(here)
		if i == 0 {
			free = here
		}
	}
	for len(x.Held) > 0 && x.Held[len(x.Held)-1].Empty() {
		x.Held = x.Held[:len(x.Held)-1]
	}
	if len(x.Held) == 0 {
		u.Shared = slices.Delete(u.Shared, at, at+1)
	}
	return free
}

// mayOverlap tells whether a share may have its cores beside the jobs that hold some of
// them: all of these must share them in the same partition, and be fewer than most.
func (u *NodeUse) mayOverlap(s *job.Share, part string, most int) bool {
	if !s.Cores.Overlaps(u.Cores) {
		return true
	}
	held := s.Cores.Clone()
	held.Intersect(u.Cores)
	at, ok := u.sharedBy(part)
	if !s.Shared || !ok || len(u.Shared[at].Held) >= most && u.Shared[at].Held[most-1].Overlaps(held) {
		return false
	}
	held.Subtract(u.Shared[at].Held[0])
	return held.Empty()
}

// ownNode tells whether the jobs that keep others off a node let those of a user on it: all
// of them are that user's, and have the node for the user alone (--exclusive=user).
func (m *Machine) ownNode(id job.NodeID, owner *job.Owner) bool {
	if u := m.work.NodeUse(id); u == nil || u.Whole+u.Parked == 0 {
		return false // no job keeps others off
	}
	own := false
	for j := range m.work.OnNode(id) {
		at := j.Alloc.OnNode(id)
		if at < 0 || !j.Alloc.Nodes[at].Whole {
			continue
		}
		if p := m.work.partition(j.Alloc.Partition); p == nil || !p.NodesForUser(j.Request) || j.Owner.UID != owner.UID {
			return false
		}
		own = true
	}
	return own
}
