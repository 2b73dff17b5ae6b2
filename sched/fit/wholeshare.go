package fit

import (
	"slices"

	"muster/internal/bitset"
	"muster/job"
	"muster/partition/placement"
)

// A job with a default share fits wherever a part of it is free (placement.GPUShare). Once the job is known to start now, it
// is therefore placed again, on the nodes that can give it about the whole share.

// maxShareChecks bounds the nodes that one cycle finds unable to give a whole share. A node counts once for each class of
// jobs. Later jobs keep the nodes that the search found.
const maxShareChecks = 200_000

// SeekWholeShare moves a slot that starts now to nodes that give its job about the whole default share, if there are any.
// It reports whether it has. Unlike Now, it may be called while the profile is changed for a trial.
func (f *Finder) SeekWholeShare(q *Query, s *Slot) bool {
	short := f.countShortShares(q, s)
	if short == 0 || s.Start > f.now {
		return false
	}
	q = q.forgettingShortNodes()
	whole, ok := f.placeWithWholeShare(q, s)
	if !ok || f.countShortShares(q, &whole) >= short {
		return false
	}
	f.improveWithShare(q, &whole)
	*s = whole
	return true
}

// HasShortShare reports whether a slot that has not been reserved gives its job much less than its default share of a node.
func (f *Finder) HasShortShare(q *Query, s *Slot) bool { return f.countShortShares(q, s) > 0 }

func (f *Finder) countShortShares(q *Query, s *Slot) (count int) {
	for i := 0; q.Need.Share.IsSet() && i < len(s.Nodes); i++ {
		if f.shortfall(q, s, &s.Nodes[i]).IsSet() {
			count++
		}
	}
	return count
}

// shortfall returns what one node of a slot should give the job, but does not.
func (f *Finder) shortfall(q *Query, s *Slot, a *placement.Assignment) placement.Shortfall {
	return q.Need.ShortfallOf(f.host(a.Candidate), &a.NodeShare, func() *placement.Resources {
		defer f.discountSteps()()
		defer f.dropLastCandidate()
		return &f.addCandidate(q, a.Candidate, false, s.Start, s.End).Free
	})
}

// recordShortfall notes in a share what one node of a slot should give the job, but does not.
func (f *Finder) recordShortfall(q *Query, s *Slot, a *placement.Assignment, share *job.Share) {
	short := f.shortfall(q, s, a)
	share.WholeCPUs, share.WholeMemoryMB = uint32(short.WholeCPUs), uint64(short.WholeMemoryMB)
}

// improveWithShare is like improvePacking, but prefers whole shares to all that it scores, including the nodes' weights.
func (f *Finder) improveWithShare(q *Query, s *Slot) {
	if s.Limit != q.Limit { // more may be free for a shorter time
		q = q.forgettingShortNodes()
	}
	short := f.countShortShares(q, s)
	if short > 0 {
		if whole, ok := f.placeWithWholeShare(q, s); ok {
			if fewer := f.countShortShares(q, &whole); fewer < short {
				*s, short = whole, fewer
			}
		}
	}
	packed := q
	if short < len(s.Nodes) {
		packed = q.insistingOnShare()
	}
	before := s.Nodes
	f.improvePacking(packed, s)
	if packed != q && f.countShortShares(q, s) > short {
		s.Nodes = before
	}
}

// placeWithWholeShare repeats a placement on the nodes that can give the whole share. It fails if the job would lose
// anything for that which it has asked for, or would wait longer for a boot, or would spread over more of the network.
func (f *Finder) placeWithWholeShare(q *Query, s *Slot) (Slot, bool) {
	if q.memo.lacksWholeShare || f.ranking.shareChecks >= maxShareChecks {
		return Slot{}, false
	}
	defer f.discountSteps()() // like scoring, it has its own budget
	insisting := q.insistingOnShare()
	woken := countIn(s.Nodes, &f.power.unwoken)
	if woken == 0 {
		insisting = insisting.Excluding(&f.power.unwoken)
	}
	whole, ok := f.at(insisting, s.Start, s.Limit, nil)
	q.memo.lacksWholeShare = !ok && f.power.unwoken.Empty()
	if !ok || whole.Ready > s.Ready || countIn(whole.Nodes, &f.power.unwoken) > woken {
		return whole, false
	}
	whole.Licenses = s.Licenses // the components of a heterogeneous job have chosen theirs together
	if q.prefersReservedNodes() {
		reserved := f.cluster.nodesOf(q.Target.Reservation)
		ok = countIn(whole.Nodes, reserved) >= countIn(s.Nodes, reserved)
	}
	if q.Need.PrefersMoreNodes() && len(whole.Nodes) < len(s.Nodes) {
		ok = false
	}
	sc := scorer{query: q, states: &f.states, wantsGPUs: true}
	next, old := sc.footprint(whole.Nodes), sc.footprint(s.Nodes)
	next.ranks = old.ranks
	if len(whole.Nodes) == 1 { // it has no traffic between nodes
		next.units = old.units
	}
	return whole, ok && next.within(old)
}

// insistingOnShare returns a copy of q that finds no room on the nodes which cannot give about the whole share.
func (q *Query) insistingOnShare() *Query {
	if q.memo.shortNodes == nil {
		q.memo.shortNodes = &bitset.Set{}
	}
	c := q.Excluding(q.memo.shortNodes)
	if c == q {
		c = q.clone()
	}
	c.insistsOnShare = true
	return c
}

func (q *Query) forgettingShortNodes() *Query {
	c := q.clone()
	c.memo.shortNodes, c.memo.lacksWholeShare = nil, false
	return c
}

// withholdIfShort leaves a candidate without cores if the job's share of it would be short, unless the job names it.
func (f *Finder) withholdIfShort(q *Query, c *placement.Candidate) {
	need, share := q.Need, &f.share
	tasks := need.Capacity(c.Host, &c.Free, max(need.MinTasksPerNode(), need.Tasks), share)
	if tasks == 0 || slices.Contains(q.Nodes.Named, c.Index) || !need.ComputeShare(c.Host, &c.Free, tasks, nil, share) {
		return
	}
	// The GPUs of --gpus are divided only among the chosen nodes, so this assumes an equal part.
	missing := int64(ceilDiv(int(jobGPUs(need)), q.MinNodes)) - c.Host.CountGPUs(&share.Resources)
	for _, k := range c.Host.GPUs {
		more := max(0, min(missing, c.Free.Devices[k]-share.Devices[k]))
		share.Devices[k] += more
		missing -= more
	}
	need.Enlarge(c, share)
	if need.ShortfallOf(c.Host, share, func() *placement.Resources { return &c.Free }).IsSet() {
		c.Free.Cores = 0
		q.memo.shortNodes.Add(c.Index)
		f.ranking.shareChecks++
	}
}
