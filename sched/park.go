package sched

import (
	"cmp"
	"slices"

	"muster/internal/bitset"
	"muster/job"
	"muster/partition/placement"
)

// A job that makes room by being suspended keeps its memory and devices; only its cores can
// be had (Share.PreemptSuspended), by those who may preempt it. It goes on when all of them are free
// again. Lines count them for it all the time.

// withParkedEnds is a view in which each suspended job holds all its nodes equally long: it goes on when the last
// of them lets it, and not before now. The view itself reckons node by node, and knows no time.
func (v *View) withParkedEnds(now job.Time) *View {
	if v.PreemptSuspended == 0 {
		return v
	}
	ends := map[job.ID]job.Time{}
	var nodes []int
	for i := range v.Nodes {
		for k := range v.Nodes[i].Allocs {
			if h := &v.Nodes[i].Allocs[k]; h.PreemptSuspended {
				ends[h.Job] = max(ends[h.Job], endless(h.Until), now+h.Of.Times.LimitEnd-h.Of.Times.Suspend)
				nodes = append(nodes, i)
			}
		}
	}
	next := *v
	next.Nodes = slices.Clone(v.Nodes)
	for _, i := range slices.Compact(nodes) {
		holds := slices.Clone(v.Nodes[i].Allocs)
		for k := range holds {
			if end, parked := ends[holds[k].Job]; end == never {
				holds[k].Until = 0
			} else if parked {
				holds[k].Until = end
			}
		}
		slices.SortStableFunc(holds, func(a, b NodeAlloc) int { return cmp.Compare(a.Until, b.Until) })
		next.Nodes[i].Allocs, next.Nodes[i].Version = holds, 0
	}
	return &next
}

// startOverParked starts a job on cores of suspended ones which it may preempt.
func (pr *preemptor) startOverParked(j *job.Job, task uint32, t *trial, p *pin) (why PendingReason, ok bool) {
	if pr.view.PreemptSuspended == 0 || !pr.view.preempts() || !t.mayPreempt() {
		return PendingReason{}, false
	}
	chosen, s, ok := pr.roomOverParked(j, t)
	if !ok {
		return PendingReason{}, false
	}
	pr.yield(chosen, &s, 1)
	before := pr.vacate(chosen)
	if why, ok = pr.startAt(j, task, t, &s, p); !ok {
		for node, busy := range before { // order does not matter: each node by itself
			pr.holdings.busyCores(node).Copy(busy)
		}
		pr.yield(chosen, &s, -1)
		if narrow := pr.narrowed(j, t, &s); narrow != nil {
			if _, ok := pr.startOverParked(j, task, narrow, p); ok {
				return PendingReason{}, true
			}
		}
		return why, false
	}
	pr.notePreempted(chosen)
	pr.surplus.open(chosen, &s)
	return why, true
}

// makeRoomInTurn is makeRoom without suspending anybody whose end a job ahead waits for: that would
// come later.
func (pr *preemptor) makeRoomInTurn(t *trial, r *preemptable, before job.Time) ([]*victim, spot, bool) {
	chosen, s, ok := pr.makeRoom(t, r, before)
	delays := func(v *victim) bool { return v.gone || v.suspends && pr.isAwaited(v, s.end) }
	if !ok || !slices.ContainsFunc(chosen, delays) {
		return chosen, s, ok
	}
	pr.yieldLooks += len(r.list)
	others, try := &preemptable{soonest: r.soonest, list: slices.DeleteFunc(slices.Clone(r.list), delays)}, *t
	others.left = len(others.list)
	return pr.makeRoom(&try, others, before)
}

// isAwaited tells whether a planned start needs what a victim would still keep if it stood still until some time.
func (pr *preemptor) isAwaited(v *victim, resumes job.Time) bool {
	stops := pr.now
	if v.parked {
		stops = v.job.Times.Suspend
	}
	end := plus(resumes, max(0, v.job.Times.LimitEnd-stops))
	return slices.ContainsFunc(v.holds, func(h taken) bool {
		if end <= h.until {
			return false
		}
		pr.lines[h.node].least(h.until, end, &pr.room)
		return !holds(&pr.room, h.keeps, pr.view.Policy.TrackMemory)
	})
}

// yield gives what victims make free to a job for as long as that runs; with sign -1 it
// takes it back. The cores of those that are suspended are theirs again afterwards, for as
// long as they had left.
func (pr *preemptor) yield(chosen []*victim, s *spot, sign int) {
	pr.release(chosen, sign)
	for _, v := range chosen {
		if !v.suspends || s.end == never {
			continue
		}
		for i := range v.holds {
			h := &v.holds[i]
			r := placement.Resources{Cores: h.cores.Len()}
			until := plus(s.end, h.until-v.ends)
			if times := &v.job.Times; v.parked { // h.until has its wait for others in it
				until = max(h.until, second(s.end+max(1, times.LimitEnd-times.Suspend)))
			}
			pr.changeLine(h.node, s.end, until, &r, -sign)
		}
	}
}

// vacate makes the cores of suspended victims free for a start, where no job runs on them.
// It returns which cores were busy before, by node.
func (pr *preemptor) vacate(chosen []*victim) map[int]*bitset.Set {
	on, cores := map[int][]*victim{}, map[int]*bitset.Set{}
	for _, v := range chosen {
		for _, h := range v.holds {
			if on[h.node] = append(on[h.node], v); cores[h.node] == nil {
				cores[h.node] = &bitset.Set{}
			}
			cores[h.node].Union(h.cores)
		}
	}
	before := map[int]*bitset.Set{}
	for node, free := range cores { // order does not matter: each node by itself
		busy := pr.holdings.busyCores(node)
		pr.holdings.idleOwn = nil
		before[node] = busy.Clone()
		free.Subtract(pr.keptOn(node, on[node]))
		busy.Subtract(free)
	}
	return before
}

// keptOn are the cores of a node that others than some victims have, this plan's starts
// included.
func (pr *preemptor) keptOn(node int, but []*victim) *bitset.Set {
	n, out := &pr.view.Nodes[node], &bitset.Set{}
	for i := range n.Allocs {
		h := &n.Allocs[i]
		if h.Of == nil || !slices.ContainsFunc(but, func(v *victim) bool { return v.job.ID == cmp.Or(h.Of.Het.Leader, h.Job) }) {
			out.Union(coresOf(n, h))
		}
	}
	for i := range pr.plan.Starts {
		a := &pr.plan.Starts[i].Alloc
		if k := a.ShareIndex(n.Host.Node.ID); k >= 0 {
			out.Union(n.Host.BlockedCores(&a.Nodes[k]))
		}
	}
	return out
}

// coresOf are the cores that a hold keeps from others; the caller may change the set.
func coresOf(n *Node, h *NodeAlloc) *bitset.Set {
	if h.Share != nil {
		return n.Host.BlockedCores(h.Share)
	}
	if h.Of == nil || h.Of.Alloc == nil {
		return &bitset.Set{}
	}
	if k := h.Of.Alloc.ShareIndex(n.Host.Node.ID); k >= 0 {
		return n.Host.BlockedCores(&h.Of.Alloc.Nodes[k])
	}
	return &bitset.Set{}
}

// releaseCores is release for the cores of a node on which several jobs have the same ones:
// a core is free when the last of those that stay is gone.
func (pr *preemptor) releaseCores(node int, list []*victim, sign int) {
	n := &pr.view.Nodes[node]
	was, is := make([]job.Time, n.Host.Cores), make([]job.Time, n.Host.Cores)
	for i := range n.Allocs {
		h := &n.Allocs[i]
		until := holdEnd(h.Until, pr.now)
		early := until
		for _, v := range list {
			if v.job.ID == cmp.Or(h.Of.Het.Leader, h.Job) {
				early = min(until, v.ends)
			}
		}
		for core := range coresOf(n, h).All {
			if core < len(was) {
				was[core], is[core] = max(was[core], until), max(is[core], early)
			}
		}
	}
	one := placement.Resources{Cores: 1}
	for core := range was {
		if is[core] < was[core] {
			pr.changeLine(node, is[core], was[core], &one, sign)
		}
	}
}

// resume lets suspended jobs go on whose cores nobody has any more, nor gets by this plan:
// those of the highest rank first.
func (pr *preemptor) resume() {
	if pr.view.PreemptSuspended == 0 {
		return
	}
	var parked []*NodeAlloc
	seen := map[job.ID]bool{}
	for i := range pr.view.Nodes {
		for k := range pr.view.Nodes[i].Allocs {
			if h := &pr.view.Nodes[i].Allocs[k]; h.PreemptSuspended && !seen[h.Job] {
				parked, seen[h.Job] = append(parked, h), true
			}
		}
	}
	if len(parked) == 0 {
		return
	}
	rank := func(h *NodeAlloc) (r uint64) {
		if q := pr.view.qosOf(h.Of); q != nil {
			r = uint64(q.Priority)
		}
		return r
	}
	slices.SortStableFunc(parked, func(a, b *NodeAlloc) int {
		return cmp.Or(cmp.Compare(rank(b), rank(a)), cmp.Compare(pr.view.tier(pr.view.partition(b.Partition)), pr.view.tier(pr.view.partition(a.Partition))), cmp.Compare(a.Job, b.Job))
	})
	starts := map[job.NodeID][]*job.Allocation{}
	note := func(a *job.Allocation) {
		for i := range a.Nodes {
			starts[a.Nodes[i].Node] = append(starts[a.Nodes[i].Node], a)
		}
	}
	for i := range pr.plan.Starts {
		note(&pr.plan.Starts[i].Alloc)
	}
	for _, h := range parked {
		if h.Of.State != job.Suspended || h.Of.Cancel != nil || h.Of.Alloc.AdminSuspended {
			continue
		}
		if !pr.preempted[cmp.Or(h.Of.Het.Leader, h.Job)] && !pr.inTheWay(h.Of, starts) {
			pr.plan.Resume = append(pr.plan.Resume, h.Job)
		}
		note(h.Of.Alloc) // also if it has to wait: else it would wait for a lower one, too
	}
}

// inTheWay tells whether somebody runs on the cores of a suspended job, or is about to.
func (pr *preemptor) inTheWay(j *job.Job, starts map[job.NodeID][]*job.Allocation) bool {
	for i := range j.Alloc.Nodes {
		s := &j.Alloc.Nodes[i]
		at, known := pr.placeOf(s.Node)
		if !known || s.Released {
			continue
		}
		n := &pr.view.Nodes[at]
		own := n.Host.BlockedCores(s)
		meets := func(a *job.Allocation) bool {
			k := a.ShareIndex(s.Node)
			return k >= 0 && !a.Nodes[k].Released && own.Overlaps(n.Host.BlockedCores(&a.Nodes[k])) && !(s.Shared && a.Nodes[k].Shared && a.Partition == j.Alloc.Partition)
		}
		for k := range n.Allocs {
			if h := &n.Allocs[k]; !h.PreemptSuspended && h.Of != nil && h.Of.Alloc != nil && meets(h.Of.Alloc) {
				return true
			}
		}
		if slices.ContainsFunc(starts[s.Node], meets) {
			return true
		}
	}
	return false
}
