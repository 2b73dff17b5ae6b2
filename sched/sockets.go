package sched

import (
	"cmp"
	"fmt"
	"slices"

	"muster/gres"
	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
)

// Lines count what is free of a node as a whole. For a job that is tied to sockets
// (partition.Need.SocketBound) the search also looks at which cores and GPUs running jobs have.

// socketRoom is what running jobs and this plan's starts leave free of a node's sockets from some
// time on; nil if that does not matter to the trial.
func (f *finder) socketRoom(t *trial, node int, from job.Time) *partition.SocketRoom {
	n := &f.view.Nodes[node]
	if !t.need.SocketBound() || n.Host.Sockets == nil {
		return nil
	}
	busy, held := &bitset.Set{}, n.Host.NoDevices()
	for _, list := range [...][]Hold{n.Holds, f.holdings.begun[node]} {
		for i := range list {
			h := &list[i]
			cores, devices := f.stillHas(h, from)
			if !devices {
				continue
			}
			if cores {
				busy.Union(h.Share.Cores)
			}
			for k := range h.Share.Devices {
				n.Host.Keep(held, &h.Share.Devices[k])
			}
		}
	}
	return n.Host.SocketRoom(busy, held)
}

// stillHas tells whether a running job has its cores, and its devices, at a later time.
func (f *finder) stillHas(h *Hold, at job.Time) (cores, devices bool) {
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
		if h := &v.holds[k]; (f.sharded || f.view.Nodes[h.node].Host.Sockets != nil) && sign > 0 {
			f.released[v.job.ID] = v
		}
	}
	if sign < 0 {
		delete(f.released, v.job.ID)
	}
}

// noteBegun notes what a start has of a node's sockets or shards, and until when.
func (hd *holdings) noteBegun(node int, share *job.Share, end job.Time) {
	if h := hd.view.Nodes[node].Host; h.Sockets == nil && h.ShardKind() < 0 {
		return
	}
	if hd.begun == nil {
		hd.begun = map[int][]Hold{}
	}
	if end == never {
		end = 0
	}
	hd.begun[node] = append(hd.begun[node], Hold{Share: share, Until: end})
}

// guardSockets has a planned start keep all cores that are free on its nodes then. With only as many
// as it needs, backfilled jobs could take those of its sockets again and again. The job is placed
// anew when it starts.
func (f *finder) guardSockets(t *trial, s *spot) {
	for i := range s.placed {
		if p := &s.placed[i]; t.need.BoundKind(f.view.Nodes[p.At].Host, &p.Take) >= 0 {
			f.line(p.At).least(s.start, s.end, &t.room)
			p.Cores = max(p.Cores, t.room.Cores)
		}
	}
}

// socketClaim is what a planned start that is tied to sockets needs of a node.
type socketClaim struct {
	job   job.ID
	trial *trial
	start job.Time
	take  *partition.Take
}

// claimSockets notes a planned start that is tied to sockets.
func (c *cycle) claimSockets(id job.ID, t *trial, s *spot) {
	for i := range s.placed {
		if p := &s.placed[i]; c.view.Nodes[p.At].Host.Sockets != nil {
			put(&c.socketClaims, p.At, append(c.socketClaims[p.At], socketClaim{id, t, s.start, &p.Take}))
		}
	}
}

// takesSockets is the reason of a job whose cores and GPUs a planned start ahead of it needs. guardSockets does not
// rule that out: more may have come free since.
func (c *cycle) takesSockets(id job.ID, s *spot, a *job.Allocation) Why {
	for i := 0; c.socketClaims != nil && i < len(s.placed); i++ {
		node := s.placed[i].At
		h := c.view.Nodes[node].Host
		for _, x := range c.socketClaims[node] {
			fits := func() bool { return x.trial.need.FitsSockets(h, c.socketRoom(x.trial, node, x.start), x.take) }
			if x.job == id || s.end <= x.start || !fits() {
				continue
			}
			before := c.holdings.begun[node]
			c.holdings.noteBegun(node, &a.Nodes[a.OnNode(h.Node.ID)], s.end)
			still := fits()
			if c.holdings.begun[node] = before; !still {
				return Why{job.ReasonPriority, fmt.Sprintf("job %d, which is ahead of it, needs the same socket of node %s", x.job, h.Node.Name)}
			}
		}
	}
	return Why{}
}

// guarded tells whether guardSockets may have made a planned start larger than its job.
func (f *finder) guarded(t *trial, s *spot) bool {
	return t.need.SocketBound() && slices.ContainsFunc(s.placed, func(p partition.Placed) bool {
		return t.need.BoundKind(f.view.Nodes[p.At].Host, &p.Take) >= 0
	})
}

// gpusOnSockets chooses the GPUs of a job that is tied to sockets, and lists the cores of each of
// these sockets. It is nil if they have no room.
func (hd *holdings) gpusOnSockets(n *partition.Need, p *partition.Placed, w gres.Want) (gpus *bitset.Set, cores []*bitset.Set) {
	h := hd.view.Nodes[p.At].Host
	counts, ok := n.DealToSockets(h, h.SocketRoom(hd.busyCores(p.At), hd.heldDevices(p.At)), &p.Take)
	if !ok {
		return nil, nil
	}
	kind, free := n.BoundKind(h, &p.Take), w.Free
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
