package fit

import (
	"slices"

	"muster/gres"
	"muster/internal/bitset"
	"muster/job"
	"muster/partition/placement"
)

// The profile counts the resources of a node as a whole. For a job that is bound to sockets
// (placement.Requirements.SocketBound), placement also checks which cores and GPUs are in use.

// freeBySocket returns the free resources of a node's sockets from a time on, or nil if they do
// not matter to the query.
func (f *Finder) freeBySocket(q *Query, node int, from job.Time) *placement.SocketResources {
	if !q.Need.SocketBound() {
		return nil
	}
	h := f.host(node)
	if !q.Need.SocketBoundOn(h) {
		return nil
	}
	return h.FreeBySocket(f.allocator.inUseAt(node, from))
}

// inUseAt returns the cores of a node, and its devices by kind, that jobs still hold at a time.
func (al *allocator) inUseAt(node int, at job.Time) (cores *bitset.Set, devices []*bitset.Set) {
	h := al.view.Nodes[node].Host
	cores = &bitset.Set{}
	devices = h.NewDeviceSets()
	for a := range al.allocs(node) {
		holdsCores, holdsDevices := al.stillHolds(a, at)
		if holdsCores {
			cores.Union(a.Share.Cores)
		}
		if holdsDevices {
			for k := range a.Share.GRES {
				h.MarkHeld(devices, &a.Share.GRES[k])
			}
		}
	}
	return cores, devices
}

func (f *Finder) bindsGPUs(q *Query, a *placement.Assignment) bool {
	return q.Need.SocketBound() && q.Need.BoundKind(f.host(a.Candidate), &a.NodeShare) >= 0
}

// padForSockets makes a future slot take all free cores of its nodes. With only as many as it
// needs, backfilled jobs could take the cores of its sockets again and again.
func (f *Finder) padForSockets(q *Query, s *Slot) {
	for i := range s.Nodes {
		if a := &s.Nodes[i]; f.bindsGPUs(q, a) {
			a.Cores = max(a.Cores, f.profile.Node(a.Candidate).MinCores(s.Start, s.End))
		}
	}
}

// IsPadded reports whether a future slot may be larger than its job, which must then be placed
// again when it starts.
func (f *Finder) IsPadded(q *Query, s *Slot) bool {
	return slices.ContainsFunc(s.Nodes, func(a placement.Assignment) bool { return f.bindsGPUs(q, &a) })
}

// socketClaim records a backfill reservation's socket requirements on one node.
type socketClaim struct {
	job   job.ID
	query *Query
	start job.Time
	share *placement.NodeShare
}

// ClaimSockets keeps later starts of this cycle off the sockets that a job's future slot needs.
// Padding does not ensure that, because more cores may have become free since.
func (f *Finder) ClaimSockets(id job.ID, q *Query, s *Slot) {
	if !q.Need.SocketBound() {
		return
	}
	if f.sockets == nil {
		f.sockets = map[int][]socketClaim{}
	}
	for i := range s.Nodes {
		if a := &s.Nodes[i]; q.Need.SocketBoundOn(f.host(a.Candidate)) {
			f.sockets[a.Candidate] = append(f.sockets[a.Candidate], socketClaim{job: id, query: q, start: s.Start, share: &a.NodeShare})
		}
	}
}

// avoidClaimedSockets replaces a share that would break a claim with other cores and GPUs of the
// same node, or refuses it.
func (f *Finder) avoidClaimedSockets(id job.ID, q *Query, s *Slot, a *placement.Assignment, rails railVotes, share *job.Share) Refusal {
	claim := f.brokenClaim(id, a.Candidate, *share, s.End)
	if claim == nil {
		return Refusal{}
	}
	other, ok := f.allocator.allocateBeside(claim, q, a, rails)
	if ok && f.brokenClaim(id, a.Candidate, other, s.End) == nil {
		*share = other
		return Refusal{}
	}
	return Refusal{
		Reason:       job.ReasonPriority.Withf("job %d, which is ahead of it, needs the same socket of node %s", claim.job, share.Name),
		SocketsUntil: claim.start,
		Node:         a.Candidate,
	}
}

// brokenClaim returns the first claim on a node that would stop fitting if a job held a share until
// end, or nil.
func (f *Finder) brokenClaim(id job.ID, node int, share job.Share, end job.Time) *socketClaim {
	for i := range f.sockets[node] {
		claim := &f.sockets[node][i]
		fits := func() bool {
			return claim.query.Need.FitsSockets(f.host(node), f.freeBySocket(claim.query, node, claim.start), claim.share)
		}
		if claim.job == id || end <= claim.start || !fits() {
			continue
		}
		u := f.allocator.usage(node)
		before := u.started
		held := share
		u.started = append(before, startedAlloc("", &held, end))
		stillFits := fits()
		u.started = before
		if !stillFits {
			return claim
		}
	}
	return nil
}

// allocateBeside allocates a share as if the cores and GPUs that a claim needs were busy. The claim
// is assumed to take resources that are busy now before those that are free.
func (al *allocator) allocateBeside(claim *socketClaim, q *Query, a *placement.Assignment, rails railVotes) (job.Share, bool) {
	if q.Need.WantsShards() || q.Need.TasksBound { // the GPU is already chosen, or other cores may span too few sockets
		return job.Share{}, false
	}
	h := al.view.Nodes[a.Candidate].Host
	claimed := claim.query.Need
	kind := claimed.BoundKind(h, claim.share)
	if kind < 0 { // the claim is for tasks per socket
		return job.Share{}, false
	}
	cores := al.busyCores(a.Candidate)
	gpus := al.busyDevices(a.Candidate)[kind]
	defer cores.Copy(cores.Clone())
	defer gpus.Copy(gpus.Clone())

	laterCores, laterDevices := al.inUseAt(a.Candidate, claim.start)
	counts, _ := claimed.DistributeToSockets(h, h.FreeBySocket(laterCores, laterDevices), claim.share)
	var sockets []*bitset.Set
	for i, socket := range h.Sockets {
		if counts[i] > 0 {
			free := socket.GPUs[kind].Clone()
			free.Subtract(laterDevices[kind])
			gpus.Union(pickCores(free, gpus, counts[i]))
			sockets = append(sockets, socket.Cores)
		}
	}
	if claimed.EnforceBinding {
		cores.Union(coresOnSockets(al.openCores(h, laterCores), cores, sockets, ceilDiv(claim.share.CPUs, h.Threads)))
	}
	return al.allocateShare(q, a, rails)
}

// chooseGPUsBySocket chooses the GPUs of a job that is bound to sockets, and also returns the cores
// of each socket used. It returns nil if the sockets have no room.
func (al *allocator) chooseGPUsBySocket(need *placement.Requirements, a *placement.Assignment, s gres.Selection) (gpus *bitset.Set, sockets []*bitset.Set) {
	h := al.view.Nodes[a.Candidate].Host
	counts, ok := need.DistributeToSockets(h, h.FreeBySocket(al.busyCores(a.Candidate), al.busyDevices(a.Candidate)), &a.NodeShare)
	if !ok {
		return nil, nil
	}
	kind := need.BoundKind(h, &a.NodeShare)
	free := s.Free
	gpus = &bitset.Set{}
	for i, socket := range h.Sockets {
		if counts[i] == 0 {
			continue
		}
		s.Count = counts[i]
		s.Free = free.Clone()
		s.Free.Intersect(socket.GPUs[kind])
		gpus.Union(h.Kinds[kind].Layout.Choose(&s))
		sockets = append(sockets, socket.Cores)
	}
	return gpus, sockets
}

// coresOnSockets takes up to count open cores from the sockets in turn, preferred ones first.
func coresOnSockets(open, preferred *bitset.Set, sockets []*bitset.Set, count int) *bitset.Set {
	cores := &bitset.Set{}
	for turn := 0; turn < count*len(sockets) && cores.Len() < count; turn++ {
		left := open.Clone()
		left.Intersect(sockets[turn%len(sockets)])
		left.Subtract(cores)
		cores.Union(pickCores(left, preferred, 1))
	}
	return cores
}
