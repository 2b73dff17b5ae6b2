package explain

import (
	"cmp"
	"slices"

	"muster/internal/bitset"
	"muster/job"
	"muster/sched/preempt"
	"muster/sched/quota"
	"muster/sched/view"
)

// Guarantee is what the scheduler's ledger says about the job to be explained.
type Guarantee struct {
	Claim       job.Claim // without its times and exceptions
	From        job.Time  // when the claim begins; not before now
	ReclaimTime job.Time  // how long reclaiming may take on the cluster's terms

	AgainstClaim []quota.Holder // the jobs that keep it from a full claim now
	AgainstStart []quota.Holder // the jobs that keep it from starting, because it may not borrow
	ExceedsAlone bool           // it may not borrow, but would have to even if no other job ran
	IsHeld       bool           // its own state or its partition holds it

	Circumstances []job.Obstacle // the obstacles that concern no other job
	// Obstacles returns why running jobs cannot all leave some nodes by a time, by NodeAlloc.Leader. It omits
	// those that can. A job's first obstacle prevents reclaiming it, and any second one moving it.
	Obstacles func(inTheWay []*view.NodeAlloc, nodes *bitset.Set, due job.Time) map[job.ID][]job.Obstacle
}

// dueFrom returns when a job whose claim begins at a time should have started. The grid of a large cluster
// rounds starts up to a minute.
func (g *Guarantee) dueFrom(t job.Time) job.Time { return t + g.ReclaimTime + view.Minute }

// checkGuarantee explains the wait of a job for room in its account's guarantee.
func checkGuarantee(c *Cycle) limitStatus {
	var status limitStatus
	g := c.Guarantee
	if g == nil {
		return status
	}
	if i := slices.IndexFunc(c.Reasons, func(r job.PendingReason) bool { return r.Reason == job.ReasonAssocGuaranteeLimit }); i >= 0 {
		// Nodes that return to service add to the capacity that is guaranteed to no account.
		allInService := !slices.ContainsFunc(c.View.Nodes, func(n view.Node) bool { return !n.Host.Node.Available() })
		status.reason = c.Reasons[i]
		status.exceedsAlone = g.ExceedsAlone && allInService && len(c.Job.Job.Request.Partitions) == 1
		status.holders = describeHolders(g.AgainstStart, c.start())
	}
	if len(status.holders) == 0 && g.From > c.Now && c.start() >= g.From {
		status.holders = describeHolders(g.AgainstClaim, g.From)
	}
	return status
}

// start returns the job's planned start, or view.Never.
func (c *Cycle) start() job.Time {
	if len(c.Own) == 0 {
		return view.Never
	}
	return c.Own[0].Start
}

// describeHolders returns the holders that end by a time. The first planned task stands for an array.
func describeHolders(holders []quota.Holder, until job.Time) (blockers []Blocker) {
	seen := map[job.ID]bool{}
	for _, h := range holders {
		if seen[h.Job.ID] || h.Job.End > until && isKnown(until) {
			continue
		}
		seen[h.Job.ID] = true
		b := Blocker{Job: h.Job.ID, Running: !h.IsPlanned, End: knownOrZero(h.Job.End), Holds: formatShare(h.Charge.TRES, max(1, h.Charge.Count))}
		if h.IsOutside {
			b.Holds += " for an account beyond its guarantee"
		} else {
			b.Holds += " of the guarantee"
		}
		if h.IsPlanned {
			b.Start = knownOrZero(h.Job.Start)
		}
		blockers = append(blockers, b)
	}
	return blockers
}

// describeClaim returns the job's claim without exceptions, or nil if guarantees do not concern it.
func describeClaim(c *Cycle) *job.Claim {
	g := c.Guarantee
	if g == nil {
		return nil
	}
	claim := g.Claim
	if g.From > c.Now {
		claim.From = knownOrZero(g.From)
		claim.AfterUnlimited = !isKnown(g.From)
	}
	return &claim
}

// isOverdue reports whether the job waits longer than its guarantee allows for.
func isOverdue(c *Cycle) bool {
	g := c.Guarantee
	return g != nil && g.Claim.Cover != job.Borrowing && !g.IsHeld && isKnown(g.From) && c.start() > g.dueFrom(g.From)
}

// findExceptions returns why a job is overdue, and sets the obstacles of its blockers.
func findExceptions(c *Cycle, demands []*demand, reasons []job.PendingReason, limit limitStatus, blockers []Blocker) []job.Obstacle {
	exceptions := slices.Concat(c.Guarantee.Circumstances, markObstacles(c, demands, blockers))
	if limit.reason.IsSet() && limit.reason.Reason != job.ReasonAssocGuaranteeLimit || hasReason(reasons, job.ReasonJobArrayTaskLimit) {
		exceptions = append(exceptions, job.ObstacleOwnLimits)
	}
	if hasReason(reasons, job.ReasonReservation) {
		exceptions = append(exceptions, job.ObstacleReservation)
	}
	if slices.ContainsFunc(c.Reasons, func(r job.PendingReason) bool { return r.Unavailable > 0 }) {
		exceptions = append(exceptions, job.ObstacleNodesUnavailable)
	}
	if len(exceptions) == 0 && hasReason(reasons, job.ReasonDeadLine) {
		return []job.Obstacle{job.ObstacleDeadline}
	}
	if len(exceptions) == 0 {
		exceptions = obstaclesAnywhere(c, demands)
	}
	slices.Sort(exceptions)
	return slices.Compact(exceptions)
}

// markObstacles sets the obstacles of the blockers that outlast the time at which the job is due. It
// returns the first obstacle of each, and of each of the job's victims.
func markObstacles(c *Cycle, demands []*demand, blockers []Blocker) (exceptions []job.Obstacle) {
	due := c.Guarantee.dueFrom(c.Guarantee.From)
	mustGo := map[job.ID]bool{}
	for _, v := range c.Victims {
		mustGo[v.Job] = true
	}
	for _, b := range blockers {
		mustGo[b.Job] = true
	}
	var inTheWay []*view.NodeAlloc
	for i := range c.View.Nodes {
		for k := range c.View.Nodes[i].Allocs {
			if a := &c.View.Nodes[i].Allocs[k]; mustGo[a.Job] && a.Record != nil && view.AllocEnd(a.Until, c.Now) > due {
				inTheWay = append(inTheWay, a)
				delete(mustGo, a.Job)
			}
		}
	}

	found := c.Guarantee.Obstacles(inTheWay, awaitedNodes(c, demands), due)
	for _, a := range inTheWay {
		if obstacles := found[a.Leader()]; obstacles != nil {
			found[a.Job] = obstacles
			exceptions = append(exceptions, obstacles[0])
		}
	}
	for i := range blockers {
		b := &blockers[i]
		b.Obstacles = found[b.Job]
		if !b.Running && view.OrNever(b.End) > due {
			exceptions = append(exceptions, job.ObstacleJobAhead)
		}
	}
	return exceptions
}

// obstaclesAnywhere returns the first obstacle of each job on the nodes that the job could use. It serves a job
// that is planned on nodes where it would borrow, because those of its own type are blocked.
func obstaclesAnywhere(c *Cycle, demands []*demand) (exceptions []job.Obstacle) {
	const maxJobs = 256
	due := c.Guarantee.dueFrom(c.Guarantee.From)
	var nodes bitset.Set
	var running []*view.NodeAlloc
	for _, d := range demands {
		for _, i := range d.nodes {
			nodes.Add(i)
			for k := range c.View.Nodes[i].Allocs {
				if a := &c.View.Nodes[i].Allocs[k]; len(running) < maxJobs && a.Record != nil && view.AllocEnd(a.Until, c.Now) > due {
					running = append(running, a)
				}
			}
		}
	}
	found := c.Guarantee.Obstacles(running, &nodes, due)
	for _, a := range running {
		if obstacles := found[a.Leader()]; obstacles != nil {
			exceptions = append(exceptions, obstacles[0])
		}
	}
	return exceptions
}

// awaitedNodes returns the nodes on which findSuspects looks.
func awaitedNodes(c *Cycle, demands []*demand) *bitset.Set {
	nodes := &bitset.Set{}
	for _, d := range demands {
		for _, share := range awaitedSlot(c, d).Nodes {
			nodes.Add(share.Candidate)
		}
	}
	return nodes
}

// summarizeVictims returns the first victims to be preempted, and the number of the others.
func summarizeVictims(victims []preempt.Target) (listed []preempt.Target, more int) {
	listed = slices.SortedFunc(slices.Values(victims), func(a, b preempt.Target) int { return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.Job, b.Job)) })
	return listed[:min(len(listed), maxListed)], max(0, len(listed)-maxListed)
}
