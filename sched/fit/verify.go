package fit

import (
	"slices"

	"muster/internal/bitset"
	"muster/job"
	"muster/partition/placement"
	"muster/sched/profile"
	"muster/sched/view"
)

// Restore converts a promise into a slot that begins at start. If the promise no longer applies to
// the query, it returns the cause. It does not check that the slot is free.
func (f *Finder) Restore(q *Query, p *view.Promise, start job.Time) (s Slot, cause string) {
	if q.Fingerprint() != p.Fingerprint {
		return s, "its request or the limits of its partition were changed"
	}
	if r := q.Target.Reservation; r.ConfinesJobs() && view.OrNever(r.End) <= start {
		return s, "reservation " + r.Name + " ends before it"
	}
	s.Start = start
	s.Limit = p.LimitAt(start, q.MinLimit, q.Limit)
	s.Licenses = p.Licenses
	s.Nodes = make([]placement.Assignment, len(p.Nodes))
	for i := range p.Nodes {
		node, ok := f.NodeIndex(p.Nodes[i].Node)
		if !ok {
			return s, "one of its nodes was removed"
		}
		h := f.host(node)
		switch {
		case !q.Nodes.Mask.Has(node) && !h.Node.Available():
			return s, "node " + h.Node.Name + " is not available"
		case slices.Contains(q.set.pooled, node):
			return s, "node " + h.Node.Name + " has joined a spare pool"
		case !q.Nodes.Mask.Has(node):
			return s, "it may no longer use node " + h.Node.Name
		case len(p.Nodes[i].Devices) != len(h.Kinds):
			return s, "the GRES of node " + h.Node.Name + " were changed"
		}
		s.Nodes[i] = placement.Assignment{Candidate: node, NodeShare: p.Nodes[i].NodeShare}
	}
	if !q.network.connects(s.Nodes) {
		return s, "its nodes are no longer below one switch"
	}
	if !q.respectsBlocks(s.Nodes) {
		return s, "its nodes are no longer in the same blocks"
	}
	s.Ready = max(start, f.readyAt(s.Nodes))
	s.End = q.EndOf(s.Ready, s.Limit)
	q.fence(f.view, &s)
	return s, ""
}

// ExceedsSwitches reports whether a slot spans more leaf switches than the query insists on.
func (q *Query) ExceedsSwitches(s *Slot) bool {
	if !q.LimitsSwitches() {
		return false
	}
	var leaves bitset.Set
	for i := range s.Nodes {
		leaves.Add(q.network.leafOf[s.Nodes[i].Candidate] + 1) // nodes outside the topology have -1
	}
	return leaves.Len() > int(q.request().Placement.Switches)
}

// IsFree reports whether all resources of a slot are free for the query's job. It counts no steps,
// because its work depends on which timelines earlier cycles left shared.
func (f *Finder) IsFree(q *Query, s *Slot) bool {
	onlyAmountsMatter := !f.cluster.hasShards && !q.Need.SocketBound() && !q.LimitsCores() && !q.needsReserve
	for i := range s.Nodes {
		a := &s.Nodes[i]
		if onlyAmountsMatter && i > 0 {
			previous := &s.Nodes[i-1]
			if f.profile.SameAvailability(previous.Candidate, a.Candidate) && profile.SameResources(&previous.Resources, &a.Resources) {
				continue
			}
		}
		if !f.isShareFree(q, s, a) {
			return false
		}
	}
	if q.exclusiveTopo() && !f.isFenceFree(q, s) {
		return false
	}
	_, ok := f.profile.ChooseLicenses(s.Licenses, false, nil, s.Start, s.End)
	return ok
}

func (f *Finder) isShareFree(q *Query, s *Slot, a *placement.Assignment) bool {
	node := a.Candidate
	if f.isBlocked(q, node, s.Start, s.End) {
		return false
	}
	h := f.host(node)
	c := f.nextCandidate(node, false) // for its buffer
	f.dropLastCandidate()
	f.profile.Node(node).MinFree(s.Start, s.End, &c.Free)
	if q.usesShardsOn(h) {
		f.limitShardsToOneGPU(q, node, s.Start, s.End, &c.Free)
	}
	if !Covers(&c.Free, &a.Resources, q.Need.TrackMemory) || !f.areBookedGPUsFree(s, a) {
		return false
	}
	if q.Need.SocketBound() && !q.Need.FitsSockets(h, f.freeBySocket(q, node, s.Start), &a.NodeShare) {
		return false
	}
	f.markReserved(q, node, s.Start, s.End, &c.Free)
	if !q.Need.LeavesReserve(h, &c.Free, &a.NodeShare) {
		return false
	}
	if s.Start > f.now || !q.LimitsCores() {
		return true
	}
	f.limitCores(q, node, s.Start, s.End, &c.Free)
	return a.Cores <= q.Need.UsableCores(h, &c.Free, &a.NodeShare)
}

// Covers reports whether free has at least as much of every resource as want.
func Covers(free, want *placement.Resources, trackMemory bool) bool {
	for k, n := range want.Devices {
		if n > 0 && n > free.Devices[k] {
			return false
		}
	}
	return want.Cores <= free.Cores && (!trackMemory || want.MemoryMB <= max(0, free.MemoryMB))
}

// Obstacle describes an advance reservation, a node that is powering down or a socket conflict that
// blocks a slot. It returns an empty string if there is none.
func (f *Finder) Obstacle(q *Query, s *Slot) string {
	for i := range s.Nodes {
		a := &s.Nodes[i]
		h := f.host(a.Candidate)
		if r := f.profile.Conflict(a.Candidate, s.Start, s.End, q.access()); r != nil {
			return "reservation " + r.Name + " has node " + h.Node.Name
		}
		if f.isPoweringDownAt(a.Candidate, s.Start) {
			return "node " + h.Node.Name + " is powering down"
		}
		if q.Need.SocketBound() && !q.Need.FitsSockets(h, f.freeBySocket(q, a.Candidate, s.Start), &a.NodeShare) {
			return "running jobs occupy the sockets of node " + h.Node.Name + " that it needs"
		}
	}
	return ""
}
