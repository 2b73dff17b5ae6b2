package sched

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

// chargeTest accepts or refuses a charge. If it accepts one, it must accept any part of it.
type chargeTest func(*quota.Job) bool

func anyCharge(*quota.Job) bool { return true }

// displacing returns the same test with quota.Job.Displaces set as given.
func (test chargeTest) displacing(displaces bool) chargeTest {
	return func(charge *quota.Job) bool {
		charge.Displaces = displaces
		return test(charge)
	}
}

// chargeOf returns what a job, or one task of an array, would count against guarantees in some slots.
func (c *cycle) chargeOf(j *candidate, queries []*fit.Query, slots []fit.Slot) *quota.Job {
	charge := c.emptyCharge(j, slots)
	for i, q := range queries {
		c.addSlot(charge, q, &slots[i])
	}
	return charge
}

func (c *cycle) emptyCharge(j *candidate, slots []fit.Slot) *quota.Job {
	charge := c.guarantees.ledger.NewJob(j.id(), j.account())
	charge.Start = slots[0].Start
	charge.Reclaimable = c.isReclaimable(j)
	for i := range slots {
		charge.End = max(charge.End, slots[i].End)
		charge.Urgency = max(charge.Urgency, quota.UrgencyOf(c.view, j.components[i].Job.QOS))
	}
	return charge
}

func (c *cycle) addSlot(charge *quota.Job, q *fit.Query, s *fit.Slot) {
	ledger := c.guarantees.ledger
	alloc := c.finder.Amounts(q, s)
	ledger.AddShared(charge, &alloc)
	ledger.AddFence(charge, c.view, q.FenceOf(c.view, s))
	for i := range s.Nodes {
		ledger.AddNode(charge, c.holdingOf(q, s, &alloc, i))
	}
}

// holdingOf returns what a job has of the ith node of a slot, whose amounts are in alloc.
func (c *cycle) holdingOf(q *fit.Query, s *fit.Slot, alloc *job.Allocation, i int) quota.Holding {
	a := &s.Nodes[i]
	host := c.view.Nodes[a.Candidate].Host
	cores := (a.CPUs + host.Threads - 1) / host.Threads
	if q.Need.WholeNodes || q.Need.Isolated || !q.Need.SocketBound() { // otherwise a.Cores may be padded
		cores = max(cores, a.Cores)
	}
	return quota.Holding{Host: host, Share: &alloc.Nodes[i], Cores: cores}
}

// expectedCharge returns an acceptable charge of a job that starts at a time on an idle cluster, or nil.
func (c *cycle) expectedCharge(j *candidate, start job.Time, accepts chargeTest) *quota.Job {
	queries := make([]*fit.Query, len(j.classes))
	for i, cp := range j.classes {
		queries[i] = c.queryFor(cp, nil, false)
	}
	slots := c.steer(j, queries, accepts, func(queries []*fit.Query) []fit.Slot { return c.idleSlots(queries, start) })
	if slots == nil {
		return nil
	}
	return c.chargeOf(j, queries, slots)
}

// idleSlots places each component on an idle cluster, or returns nil.
func (c *cycle) idleSlots(queries []*fit.Query, start job.Time) []fit.Slot {
	defer func(steps int) { c.profile.Steps = steps }(c.profile.Steps) // the budget is for reservations
	slots := make([]fit.Slot, len(queries))
	for i, q := range queries {
		s, ok := c.finder.OnIdleNodes(q)
		if !ok {
			return nil
		}
		s.Start, s.End = start, view.EndOf(start, q.Limit)
		slots[i] = s
	}
	return slots
}

// steer calls place with ever narrower queries until the charge of its slots is acceptable. It returns
// the result of the last call, or nil.
func (c *cycle) steer(j *candidate, queries []*fit.Query, accepts chargeTest, place func([]*fit.Query) []fit.Slot) []fit.Slot {
	slots := place(queries)
	if slots == nil || !c.isSubjectToGuarantees(j) {
		return slots
	}
	t := c.guarantees.teamOf(j)
	for round := 0; slots != nil; round++ {
		if accepts(c.chargeOf(j, queries, slots)) {
			return slots
		}
		if round == maxSteerRounds || t.failedSteers >= maxFailedSteers {
			break
		}
		if queries = c.narrowToAffordable(j, queries, slots, accepts); queries == nil {
			break
		}
		slots = place(queries)
	}
	t.failedSteers++
	return nil
}

// narrowToAffordable finds the first node of some slots that makes their charge unacceptable, and returns
// queries that avoid such a choice. It returns nil if there are none.
func (c *cycle) narrowToAffordable(j *candidate, queries []*fit.Query, slots []fit.Slot, accepts chargeTest) []*fit.Query {
	charge := c.emptyCharge(j, slots)
	with := func(h quota.Holding) *quota.Job {
		more := charge.Clone()
		c.guarantees.ledger.AddNode(more, h)
		return more
	}
	for i, q := range queries {
		s := &slots[i]
		alloc := c.finder.Amounts(q, s)
		var affordable bitset.Set
		for k := range s.Nodes {
			h := c.holdingOf(q, s, &alloc, k)
			if more := with(h); accepts(more) {
				charge = more
				affordable.Add(s.Nodes[k].Candidate)
				continue
			}
			narrow := slices.Clone(queries)
			narrow[i] = c.withOtherType(q, h, func(h quota.Holding) bool { return accepts(with(h)) })
			if narrow[i] == nil {
				narrow[i] = c.withoutNodesLike(q, h, &affordable)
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
func (c *cycle) withOtherType(q *fit.Query, h quota.Holding, accepts func(quota.Holding) bool) *fit.Query {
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
			return c.finder.WithGRESType(q, kind.Name, kind.Type)
		}
	}
	return nil
}

// withoutNodesLike returns a query without the nodes on which a job would cost as much as in a holding,
// except for those in keep. It returns nil if that rules out none or too many.
func (c *cycle) withoutNodesLike(q *fit.Query, h quota.Holding, keep *bitset.Set) *fit.Query {
	ledger := c.guarantees.ledger
	lacksSlack := ledger.HasSlackInUse(h.Host.Node.ID)
	kinds := c.cache.nodeKinds(c.view)
	refused, _ := c.finder.NodeIndex(h.Host.Node.ID)
	narrow := q.OnNodes(func(node int) bool {
		return kinds[node] != kinds[refused] || keep.Has(node) || lacksSlack && !ledger.HasSlackInUse(c.view.Nodes[node].Host.Node.ID)
	})
	if left := len(narrow.Nodes.List); left == len(q.Nodes.List) || left < q.MinNodes {
		return nil
	}
	return c.finder.Reconsider(narrow)
}

// limitRangeToClaim lowers the upper end of a job's range of nodes to what its claim covers, if other
// owners are waiting. It must not use its place among them to borrow their nodes.
func (c *cycle) limitRangeToClaim(j *candidate) {
	q := j.queries[0]
	if c.guarantees.frontEntries < 2 || j.isHeterogeneous() || !c.isSubjectToGuarantees(j) || int(j.pending.Class.Request.Size.MaxNodes) <= q.MinNodes {
		return
	}
	cl := c.claimOf(j)
	if !cl.exists() {
		return
	}
	accepts := c.guarantees.hasStrength(cl.Strength).displacing(cl.displaces)
	most := q.MinNodes
	if slots := c.steer(j, j.queries, accepts, func(queries []*fit.Query) []fit.Slot { return c.idleSlots(queries, cl.from) }); slots != nil {
		charge := c.chargeOf(j, j.queries, slots)
		node := c.holdingOf(q, &slots[0], new(c.finder.Amounts(q, &slots[0])), 0)
		for most = len(slots[0].Nodes); most < min(q.Need.MaxNodes, len(q.Nodes.List)); most++ {
			if c.guarantees.ledger.AddNode(charge, node); !accepts(charge) {
				break
			}
		}
	}
	if most < q.Need.MaxNodes {
		j.queries[0] = c.finder.WithMaxNodes(q, most-int(j.pending.Class.Request.Recovery.SpareNodes))
	}
}

// preferGuaranteed returns the slots in which a job should start now. Those are the given ones, unless
// the job would be refused there, or would borrow although as many nodes of its own kind are free.
func (c *cycle) preferGuaranteed(j *candidate, slots []fit.Slot) []fit.Slot {
	if !c.isSubjectToGuarantees(j) || !j.entry.Guaranteed && c.isReclaimable(j) {
		return slots
	}
	steer := func(least quota.Strength) []fit.Slot {
		return c.steer(j, j.queries, c.guarantees.hasStrength(least), func(queries []*fit.Query) []fit.Slot {
			if slices.Equal(queries, j.queries) {
				return slots
			}
			others, _ := c.finder.AllNow(queries)
			return others
		})
	}
	if cl, _ := c.claimNow(j); cl.exists() && !cl.displaces {
		if owned := steer(cl.Strength); owned != nil && len(owned[0].Nodes) >= len(slots[0].Nodes) {
			return owned
		}
	}
	if allowed := steer(quota.NoClaim); allowed != nil {
		return allowed
	}
	return slots
}
