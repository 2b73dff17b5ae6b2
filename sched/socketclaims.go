package sched

import (
	"fmt"

	"muster/internal/bitset"
	"muster/job"
	"muster/partition/placement"
)

// socketClaim is what a planned start that is tied to sockets needs of a node.
type socketClaim struct {
	job   job.ID
	node  int // place in view.Nodes
	trial *trial
	start job.Time
	take  *placement.NodeShare
}

// claimSockets notes a planned start that is tied to sockets.
func (c *cycle) claimSockets(id job.ID, t *trial, s *spot) {
	for i := range s.placed {
		if p := &s.placed[i]; t.need.SocketBoundOn(c.view.Nodes[p.Candidate].Host) {
			put(&c.socketClaims, p.Candidate, append(c.socketClaims[p.Candidate], socketClaim{id, p.Candidate, t, s.start, &p.NodeShare}))
		}
	}
}

// takesSockets is the reason of a job whose cores and GPUs a planned start ahead of it needs. guardSockets does not
// rule that out: more may have come free since. Where others of the same node will do, the allocation gets these.
func (c *cycle) takesSockets(id job.ID, t *trial, s *spot, a *job.Allocation) PendingReason {
	for i := 0; c.socketClaims != nil && i < len(s.placed); i++ {
		p := &s.placed[i]
		x := c.brokenClaim(id, p.Candidate, &a.Nodes[i], s.end)
		if x == nil {
			continue
		}
		other, ok := c.shareBeside(x, t, p, len(s.placed) > 1)
		if !ok || c.brokenClaim(id, p.Candidate, &other, s.end) != nil {
			c.keptOff = x
			return PendingReason{job.ReasonPriority, fmt.Sprintf("job %d, which is ahead of it, needs the same socket of node %s", x.job, a.Nodes[i].Name)}
		}
		a.Nodes[i] = other
	}
	return PendingReason{}
}

// brokenClaim is the first claim on a node that no longer fits if a job has a share until some time; nil if none.
func (c *cycle) brokenClaim(id job.ID, node int, share *job.Share, end job.Time) *socketClaim {
	h := c.view.Nodes[node].Host
	for i := range c.socketClaims[node] {
		x := &c.socketClaims[node][i]
		fits := func() bool { return x.trial.need.FitsSockets(h, c.socketRoom(x.trial, node, x.start), x.take) }
		if x.job == id || end <= x.start || !fits() {
			continue
		}
		before := c.holdings.begun[node]
		c.holdings.noteBegun(node, share, end)
		still := fits()
		if c.holdings.begun[node] = before; !still {
			return x
		}
	}
	return nil
}

// shareBeside names the cores and devices of a job as if those were held that a claim needs. The claim gets first
// what is held now anyway.
func (c *cycle) shareBeside(x *socketClaim, t *trial, p *placement.Assignment, spans bool) (job.Share, bool) {
	if t.need.WantsShards() || t.need.TasksBound { // its GPU is booked already, or other cores may lie on too few sockets
		return job.Share{}, false
	}
	hd, h, need := &c.holdings, c.view.Nodes[p.Candidate].Host, x.trial.need
	kind := need.BoundKind(h, x.take)
	if kind < 0 { // the claim is for tasks per socket
		return job.Share{}, false
	}
	cores, gpus := hd.busyCores(p.Candidate), hd.heldDevices(p.Candidate)[kind]
	defer cores.Copy(cores.Clone())
	defer gpus.Copy(gpus.Clone())
	busy, held := c.inUseAt(p.Candidate, x.start)
	counts, _ := need.DistributeToSockets(h, h.FreeBySocket(busy, held), x.take)
	var sockets []*bitset.Set
	for i, socket := range h.Sockets {
		if counts[i] > 0 {
			free := socket.GPUs[kind].Clone()
			free.Subtract(held[kind])
			gpus.Union(pickCores(free, gpus, counts[i]))
			sockets = append(sockets, socket.Cores)
		}
	}
	if need.EnforceBinding {
		cores.Union(coresOnSockets(hd.openCores(h, busy, need), cores, sockets, (x.take.CPUs+h.Threads-1)/h.Threads))
	}
	return hd.share(t.need, p, spans)
}

// startOffSockets looks for other nodes for a job that takesSockets has refused.
func (c *cycle) startOffSockets(j *job.Job, task uint32, t *trial, limit job.Minutes, p *pin) bool {
	defer func() { c.others = bitset.Set{} }()
	for !c.others.Has(c.keptOff.node) { // else another reason has refused it
		c.others.Add(c.keptOff.node)
		s, ok := c.roomAtOnce(t, limit, p)
		if !ok {
			return false
		}
		if _, ok = c.startAt(j, task, t, &s, p); ok {
			c.keptOff = nil
			return true
		}
	}
	return false
}

// planOffSockets plans a job that found no other nodes: as it was promised, or else from when the job ahead has
// its sockets.
func (c *cycle) planOffSockets(w waiter, v *Diagnosis) {
	if !c.mayPlan() || !c.foresees(w.job, w.payer, w.trial.part.Name) {
		return
	}
	p, from := w.pin, c.keptOff.start
	if p != nil && p.task != w.task {
		p = nil
	}
	s, ok := c.roomFrom(c.now, w.trial, p)
	if search := func() (spot, bool) { return c.notBefore(w.trial, from, 0) }; !ok && w.pin != nil {
		s, ok = c.carefully(search)
	} else if !ok {
		s, ok = search()
	}
	if ok {
		c.keepRoom(w, &s, v)
	}
}
