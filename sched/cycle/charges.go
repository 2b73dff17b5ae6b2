package cycle

import (
	"slices"

	"muster/gres"
	"muster/internal/bitset"
	"muster/job"
	"muster/sched/fit"
	"muster/sched/quota"
	"muster/sched/view"
)

// What a job counts against a guarantee depends on its nodes: on their number, their type of GPU, and
// the cores and memory that they have per GPU. Placement knows nothing of guarantees, so a job is placed
// again, without the nodes that it cannot afford, until its charge is acceptable.

const (
	// maxSteerRounds bounds how often one job is placed again. Each round rules out a kind of node.
	maxSteerRounds = 16
	// maxFailedSteers is the number of times that a cycle does so in vain for the jobs of one account.
	maxFailedSteers = 16
)

// ChargeTest accepts or refuses a charge. If it accepts one, it must accept any part of it.
type ChargeTest func(*quota.Job) bool

// AnyCharge is the ChargeTest that accepts everything.
func AnyCharge(*quota.Job) bool { return true }

// displacing returns the same test with quota.Job.Displaces set as given.
func (test ChargeTest) displacing(displaces bool) ChargeTest {
	return func(charge *quota.Job) bool {
		charge.Displaces = displaces
		return test(charge)
	}
}

// ChargeOf returns what a job, or one task of an array, would count against guarantees in some slots.
func (g *Guarantees) ChargeOf(j *Candidate, queries []*fit.Query, slots []fit.Slot) *quota.Job {
	charge := g.emptyCharge(j, slots)
	for i, q := range queries {
		g.addSlot(charge, q, &slots[i])
	}
	return charge
}

func (g *Guarantees) emptyCharge(j *Candidate, slots []fit.Slot) *quota.Job {
	charge := g.Ledger.NewJob(j.ID(), j.Account())
	charge.Start = slots[0].Start
	charge.Reclaimable = g.IsReclaimable(j)
	for i := range slots {
		charge.End = max(charge.End, slots[i].End)
		charge.Urgency = max(charge.Urgency, quota.UrgencyOf(g.cycle.View, j.Components[i].Job.QOS))
	}
	return charge
}

func (g *Guarantees) addSlot(charge *quota.Job, q *fit.Query, s *fit.Slot) {
	c := g.cycle
	ledger := g.Ledger
	alloc := c.Finder.Amounts(q, s)
	ledger.AddShared(charge, &alloc)
	ledger.AddFence(charge, c.View, q.FenceOf(c.View, s))
	for i := range s.Nodes {
		ledger.AddNode(charge, c.HoldingOf(q, s, &alloc, i))
	}
}

// HoldingOf returns what a job has of the ith node of a slot, whose amounts are in alloc.
func (c *State) HoldingOf(q *fit.Query, s *fit.Slot, alloc *job.Allocation, i int) quota.Holding {
	a := &s.Nodes[i]
	host := c.View.Nodes[a.Candidate].Host
	cores := (a.CPUs + host.Threads - 1) / host.Threads
	if q.Need.WholeNodes || q.Need.Isolated || !q.Need.SocketBound() { // otherwise a.Cores may be padded
		cores = max(cores, a.Cores)
	}
	return quota.Holding{Host: host, Share: &alloc.Nodes[i], Cores: cores}
}

// ExpectedCharge returns an acceptable charge of a job that starts at a time on an idle cluster, or nil.
func (g *Guarantees) ExpectedCharge(j *Candidate, start job.Time, accepts ChargeTest) *quota.Job {
	queries := make([]*fit.Query, len(j.Classes))
	for i, cp := range j.Classes {
		queries[i] = g.cycle.QueryFor(cp, nil, false)
	}
	slots := g.Steer(j, queries, accepts, func(queries []*fit.Query) []fit.Slot { return g.cycle.IdleSlots(queries, start) })
	if slots == nil {
		return nil
	}
	return g.ChargeOf(j, queries, slots)
}

// IdleSlots places each component on an idle cluster, or returns nil.
func (c *State) IdleSlots(queries []*fit.Query, start job.Time) []fit.Slot {
	defer func(steps int) { c.Profile.Steps = steps }(c.Profile.Steps) // the budget is for reservations
	slots := make([]fit.Slot, len(queries))
	for i, q := range queries {
		s, ok := c.Finder.OnIdleNodes(q)
		if !ok {
			return nil
		}
		s.Start, s.End = start, view.EndOf(start, q.Limit)
		slots[i] = s
	}
	return slots
}

// Steer calls place with ever narrower queries until the charge of its slots is acceptable. It returns
// the result of the last call, or nil.
func (g *Guarantees) Steer(j *Candidate, queries []*fit.Query, accepts ChargeTest, place func([]*fit.Query) []fit.Slot) []fit.Slot {
	slots := place(queries)
	if slots == nil || !g.ApplyTo(j) {
		return slots
	}
	t := g.teamOf(j)
	for round := 0; slots != nil; round++ {
		if accepts(g.ChargeOf(j, queries, slots)) {
			return slots
		}
		if round == maxSteerRounds || t.failedSteers >= maxFailedSteers {
			break
		}
		if queries = g.narrowToAffordable(j, queries, slots, accepts); queries == nil {
			break
		}
		slots = place(queries)
	}
	t.failedSteers++
	return nil
}

// narrowToAffordable finds the first node of some slots that makes their charge unacceptable, and returns
// queries that avoid such a choice. It returns nil if there are none.
func (g *Guarantees) narrowToAffordable(j *Candidate, queries []*fit.Query, slots []fit.Slot, accepts ChargeTest) []*fit.Query {
	charge := g.emptyCharge(j, slots)
	with := func(h quota.Holding) *quota.Job {
		more := charge.Clone()
		g.Ledger.AddNode(more, h)
		return more
	}
	for i, q := range queries {
		s := &slots[i]
		alloc := g.cycle.Finder.Amounts(q, s)
		var affordable bitset.Set
		for k := range s.Nodes {
			h := g.cycle.HoldingOf(q, s, &alloc, k)
			if more := with(h); accepts(more) {
				charge = more
				affordable.Add(s.Nodes[k].Candidate)
				continue
			}
			narrow := slices.Clone(queries)
			narrow[i] = g.withOtherType(q, h, func(h quota.Holding) bool { return accepts(with(h)) })
			if narrow[i] == nil {
				narrow[i] = g.withoutNodesLike(q, h, &affordable)
			}
			if narrow[i] == nil {
				return nil
			}
			return narrow
		}
	}
	return nil
}

// withOtherType returns a query for another type of accelerator that a holding's node has, or nil.
func (g *Guarantees) withOtherType(q *fit.Query, h quota.Holding, accepts func(quota.Holding) bool) *fit.Query {
	for _, kind := range h.Host.Kinds {
		if !gres.IsAccelerator(kind.Name) || kind.Slice {
			continue
		}
		retyped := *h.Share
		retyped.GRES = slices.Clone(retyped.GRES)
		for i := range retyped.GRES {
			if retyped.GRES[i].Name == kind.Name {
				retyped.GRES[i].Type = kind.Type
			}
		}
		if accepts(quota.Holding{Host: h.Host, Share: &retyped, Cores: h.Cores}) {
			return g.cycle.Finder.WithGRESType(q, kind.Name, kind.Type)
		}
	}
	return nil
}

// withoutNodesLike returns a query without the nodes on which a job would cost as much as in a holding,
// except for those in keep. It returns nil if that rules out none or too many.
func (g *Guarantees) withoutNodesLike(q *fit.Query, h quota.Holding, keep *bitset.Set) *fit.Query {
	c := g.cycle
	ledger := g.Ledger
	lacksSlack := ledger.HasSlackInUse(h.Host.Node.ID)
	kinds := c.cache.nodeKinds(c.View)
	refused, _ := c.Finder.NodeIndex(h.Host.Node.ID)
	narrow := q.OnNodes(func(node int) bool {
		return kinds[node] != kinds[refused] || keep.Has(node) || lacksSlack && !ledger.HasSlackInUse(c.View.Nodes[node].Host.Node.ID)
	})
	if left := len(narrow.Nodes.List); left == len(q.Nodes.List) || left < q.MinNodes {
		return nil
	}
	return c.Finder.Reconsider(narrow)
}

// limitRangeToClaim lowers the upper end of a job's range of nodes to what its claim covers, if other
// owners are waiting. It must not use its place among them to borrow their nodes.
func (g *Guarantees) limitRangeToClaim(j *Candidate) {
	c := g.cycle
	q := j.Queries[0]
	if g.frontEntries < 2 || j.IsHeterogeneous() || !g.ApplyTo(j) || int(j.Pending.Class.Request.Size.MaxNodes) <= q.MinNodes {
		return
	}
	cl := g.ClaimOf(j)
	if !cl.Exists() {
		return
	}
	accepts := g.HasStrength(cl.Strength).displacing(cl.Displaces)
	most := q.MinNodes
	if slots := g.Steer(j, j.Queries, accepts, func(queries []*fit.Query) []fit.Slot { return c.IdleSlots(queries, cl.From) }); slots != nil {
		charge := g.ChargeOf(j, j.Queries, slots)
		node := c.HoldingOf(q, &slots[0], new(c.Finder.Amounts(q, &slots[0])), 0)
		for most = len(slots[0].Nodes); most < min(q.Need.MaxNodes, len(q.Nodes.List)); most++ {
			if g.Ledger.AddNode(charge, node); !accepts(charge) {
				break
			}
		}
	}
	if most < q.Need.MaxNodes {
		j.Queries[0] = c.Finder.WithMaxNodes(q, most-int(j.Pending.Class.Request.Recovery.SpareNodes))
	}
}

// PreferOwned returns the slots in which a job should start now. Those are the given ones, unless
// the job would be refused there, or would borrow although as many nodes of its own kind are free.
func (g *Guarantees) PreferOwned(j *Candidate, slots []fit.Slot) []fit.Slot {
	if !g.ApplyTo(j) || !j.Entry.Guaranteed && g.IsReclaimable(j) {
		return slots
	}
	steer := func(least quota.Strength) []fit.Slot {
		return g.Steer(j, j.Queries, g.HasStrength(least), func(queries []*fit.Query) []fit.Slot {
			if slices.Equal(queries, j.Queries) {
				return slots
			}
			others, _ := g.cycle.Finder.AllNow(queries)
			return others
		})
	}
	if cl, _ := g.ClaimNow(j); cl.Exists() && !cl.Displaces {
		if owned := steer(cl.Strength); owned != nil && len(owned[0].Nodes) >= len(slots[0].Nodes) {
			return owned
		}
	}
	if allowed := steer(quota.NoClaim); allowed != nil {
		return allowed
	}
	return slots
}

// OnOwnedNodes narrows the query of a job that displaces to the kinds of nodes on which it has its claim.
func (g *Guarantees) OnOwnedNodes(j *Candidate) *fit.Query {
	q := j.Queries[0]
	if j.Claim.Displaces && g.Ledger.HasTypes() {
		g.Steer(j, j.Queries, g.HasStrength(j.Claim.Strength).displacing(true), func(queries []*fit.Query) []fit.Slot {
			q = queries[0]
			return g.cycle.IdleSlots(queries, g.cycle.Now)
		})
	}
	return q
}
