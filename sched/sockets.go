package sched

import (
	"cmp"
	"slices"

	"muster/gres"
	"muster/internal/bitset"
	"muster/job"
	"muster/partition/placement"
)

// Lines count what is free of a node as a whole. For a job that is tied to sockets
// (partition.Need.SocketBound) the search also looks at which cores and GPUs running jobs have.

// socketRoom is what running jobs and this plan's starts leave free of a node's sockets from some
// time on; nil if that does not matter to the trial.
func (f *finder) socketRoom(t *trial, node int, from job.Time) *placement.SocketResources {
	n := &f.view.Nodes[node]
	if !t.need.SocketBound() || !t.need.SocketBoundOn(n.Host) {
		return nil
	}
	if n.Host.Sockets == nil && !f.holdings.allBegun {
		f.noteAllBegun()
	}
	return n.Host.FreeBySocket(f.inUseAt(node, from))
}

// inUseAt are the cores of a node, and its devices by kind, that these still have at some time.
func (f *finder) inUseAt(node int, from job.Time) (busy *bitset.Set, held []*bitset.Set) {
	n := &f.view.Nodes[node]
	busy, held = &bitset.Set{}, n.Host.NewDeviceSets()
	for _, list := range [...][]NodeAlloc{n.Allocs, f.holdings.begun[node]} {
		for i := range list {
			h := &list[i]
			cores, devices := f.stillHas(h, from)
			if !devices {
				continue
			}
			if cores {
				busy.Union(h.Share.Cores)
			}
			for k := range h.Share.GRES {
				n.Host.MarkHeld(held, &h.Share.GRES[k])
			}
		}
	}
	return busy, held
}

// stillHas tells whether a running job has its cores, and its devices, at a later time.
func (f *finder) stillHas(h *NodeAlloc, at job.Time) (cores, devices bool) {
	if holdEnd(h.Until, f.now) <= at {
		return false, false
	}
	if h.Of != nil {
		if v := f.released[cmp.Or(h.Of.Het.Leader, h.Job)]; v != nil && v.ends <= at {
			return false, v.suspends
		}
	}
	return true, true
}

// noteReleased notes that the lines count a victim as gone, or with sign -1 that they no longer do.
func (f *finder) noteReleased(v *victim, sign int) {
	if f.released == nil {
		f.released = map[job.ID]*victim{}
	}
	for k := range v.holds {
		if h := &v.holds[k]; (f.sharded || f.view.Nodes[h.node].Host.Size.Sockets > 1) && sign > 0 {
			f.released[v.job.ID] = v
		}
	}
	if sign < 0 {
		delete(f.released, v.job.ID)
	}
}

// noteBegun notes what a start has of a node's sockets or shards, and until when.
func (hd *holdings) noteBegun(node int, share *job.Share, end job.Time) {
	if h := hd.view.Nodes[node].Host; h.Sockets == nil && h.ShardKind() < 0 && !hd.allBegun {
		return
	}
	if hd.begun == nil {
		hd.begun = map[int][]NodeAlloc{}
	}
	if end == never {
		end = 0
	}
	hd.begun[node] = append(hd.begun[node], NodeAlloc{Share: share, Until: end})
}

// noteAllBegun has starts noted on all nodes, those so far too. Only a plan with --ntasks-per-socket needs that.
func (f *finder) noteAllBegun() {
	hd := &f.holdings
	hd.allBegun = true
	for _, s := range hd.plan.Starts {
		for i := range s.Alloc.Nodes {
			node, _ := f.placeOf(s.Alloc.Nodes[i].Node)
			if h := f.view.Nodes[node].Host; h.Sockets == nil && h.ShardKind() < 0 {
				hd.noteBegun(node, &s.Alloc.Nodes[i], endOf(f.now, s.Limit))
			}
		}
	}
}

// guardSockets has a planned start keep all cores that are free on its nodes then. With only as many
// as it needs, backfilled jobs could take those of its sockets again and again. The job is placed
// anew when it starts.
func (f *finder) guardSockets(t *trial, s *spot) {
	for i := range s.placed {
		if p := &s.placed[i]; t.need.BoundKind(f.view.Nodes[p.Candidate].Host, &p.NodeShare) >= 0 {
			f.line(p.Candidate).least(s.start, s.end, &t.room)
			p.Cores = max(p.Cores, t.room.Cores)
		}
	}
}

// guarded tells whether guardSockets may have made a planned start larger than its job.
func (f *finder) guarded(t *trial, s *spot) bool {
	return t.need.SocketBound() && slices.ContainsFunc(s.placed, func(p placement.Assignment) bool {
		return t.need.BoundKind(f.view.Nodes[p.Candidate].Host, &p.NodeShare) >= 0
	})
}

// socketsTaken says that running jobs are on the sockets of a promised start; "" if they are not.
func (f *finder) socketsTaken(t *trial, s *spot) string {
	for i := range s.placed {
		p := &s.placed[i]
		if h := f.view.Nodes[p.Candidate].Host; !t.need.FitsSockets(h, f.socketRoom(t, p.Candidate, s.start), &p.NodeShare) {
			return "running jobs occupy the sockets of node " + h.Node.Name + " that it needs"
		}
	}
	return ""
}

// gpusOnSockets chooses the GPUs of a job that is tied to sockets, and lists the cores of each of
// these sockets. It is nil if they have no room.
func (hd *holdings) gpusOnSockets(n *placement.Requirements, p *placement.Assignment, w gres.Selection) (gpus *bitset.Set, cores []*bitset.Set) {
	h := hd.view.Nodes[p.Candidate].Host
	counts, ok := n.DistributeToSockets(h, h.FreeBySocket(hd.busyCores(p.Candidate), hd.heldDevices(p.Candidate)), &p.NodeShare)
	if !ok {
		return nil, nil
	}
	kind, free := n.BoundKind(h, &p.NodeShare), w.Free
	gpus = &bitset.Set{}
	for i, socket := range h.Sockets {
		if counts[i] > 0 {
			w.Free, w.Count = free.Clone(), counts[i]
			w.Free.Intersect(socket.GPUs[kind])
			gpus.Union(h.Kinds[kind].Layout.Choose(&w))
			cores = append(cores, socket.Cores)
		}
	}
	return gpus, cores
}

// coresOnSockets takes up to count open cores of some sockets in turns, those near the job's devices first.
func coresOnSockets(open, near *bitset.Set, sockets []*bitset.Set, count int) *bitset.Set {
	out := &bitset.Set{}
	for turn := 0; turn < count*len(sockets) && out.Len() < count; turn++ {
		left := open.Clone()
		left.Intersect(sockets[turn%len(sockets)])
		left.Subtract(out)
		out.Union(pickCores(left, near, 1))
	}
	return out
}
