package sched

import (
	"slices"

	"muster/job"
	"muster/sched/limits"
	"muster/sched/replace"
	"muster/sched/view"
)

// Elastic jobs grow after the whole queue has been evaluated, into what is still idle. Any job can take those nodes back
// (victims.go), so growth may use the holes before backfill reservations. Nothing is stored while a job saves in order to
// grow: every cycle finds its nodes again, and the one after it has stopped hands them over.

const (
	// maxGrowthSearches is the number of jobs for which a cycle looks for nodes to offer. Each search reads all nodes.
	maxGrowthSearches = 32
	// maxGrowthHorizon stands for the remaining run time of a job without a time limit.
	maxGrowthHorizon = 7 * 24 * 60 * view.Minute
)

// enforceShrinks lists the elastic jobs that have not given up nodes within their grace time.
func (c *cycle) enforceShrinks() {
	for _, j := range c.view.Elastic {
		deadline := j.Alloc.ReturnDeadline()
		c.alarm.set(deadline)
		if deadline != 0 && deadline <= c.now {
			c.plan.Shrinks = append(c.plan.Shrinks, Shrink{Job: j.ID, Attempt: j.Attempt.Number})
		}
	}
}

// growJobs offers the idle nodes to elastic jobs, first to those that are already saving for them.
func (c *cycle) growJobs() {
	var growing, due []*job.Job
	for _, j := range c.view.Elastic {
		switch next := c.nextGrowth(j); {
		case c.isVictim(j.ID) || !j.IsResizable():
		case j.Alloc.Resize.IsGrowth() && (j.IsRecovering() || c.now < j.Alloc.Resize.Deadline):
			growing = append(growing, j)
		case j.Alloc.Resize.IsGrowth():
			c.noteWait(j.ID, job.ReasonResources.With("it has not answered the warning to grow, and is not restarted for that"))
		case !j.MayGrow():
		case c.now < next:
			c.noteWait(j.ID, job.ReasonResources.With("it grows at most once per resize_interval"))
			c.alarm.set(next)
		default:
			due = append(due, j)
		}
	}
	if len(due) > maxGrowthSearches { // take turns
		first := int(c.now/view.Second) * maxGrowthSearches % len(due)
		due = slices.Concat(due[first:], due[:first])[:maxGrowthSearches]
		c.alarm.set(c.now + view.Minute + view.Second)
	}
	if len(growing)+len(due) == 0 || c.plan.Truncated {
		return
	}

	c.preemptor.closeAllSurplus()
	holders, freeUntil := c.growthHoles()
	defer c.releaseBookings(holders)()
	for _, j := range slices.Concat(growing, due) {
		isBlocked := c.replacements.Waits[j.ID] != nil
		shares := c.takeIdleNodes(j, freeUntil)
		if j.AwaitsGrowth() && !isBlocked || j.Alloc.Resize == nil && shares != nil {
			c.plan.Growths = append(c.plan.Growths, Growth{Job: j.ID, Attempt: j.Attempt.Number, Shares: shares})
		}
	}
}

// nextGrowth returns the end of the resize interval that began with a job's latest start or change of nodes.
func (c *cycle) nextGrowth(j *job.Job) job.Time {
	return max(j.Times.Start, j.Times.Resized) + job.Time(c.view.Policy.ResizeInterval)*view.Second
}

// growthHoles returns the backfill reservations whose jobs can take nodes back in time, and a function that gives the
// first of their starts on a node, or Never.
func (c *cycle) growthHoles() (holders []*booking, freeUntil func(node int) job.Time) {
	starts := map[int]job.Time{}
	freeUntil = func(node int) job.Time { return view.OrNever(starts[node]) }
	for _, b := range c.timetable.all {
		if b.kind != bookedStart && b.isDistant(c.reclaimDeadline()) && b.mayPreemptLater() && !c.finder.IsPadded(b.query, &b.slot) {
			holders = append(holders, b)
			b.slot.AllNodes(func(node int) { starts[node] = min(freeUntil(node), b.slot.Start) })
		}
	}
	return holders, freeUntil
}

// takeIdleNodes takes the nodes for the largest size to which a job may grow and for which that pays. It returns the job's
// shares of them, or notes why there are none.
func (c *cycle) takeIdleNodes(j *job.Job, freeUntil func(node int) job.Time) []job.Share {
	size := int(j.Alloc.Size())
	most, reason := c.largestSize(j)
	var offer []replace.Extension
	if !reason.IsSet() {
		offer = c.replacements.Extensions(j, most-size, freeUntil)
		reason = job.ReasonResources.With("too few suitable nodes are idle for its next size")
	}
	added := &job.Allocation{Partition: j.Alloc.Partition}
	until := view.Never
	var best limits.Run
	for n, x := range offer {
		q, s := x.Vacancy.SlotOn(x.Node)
		added = joinAllocations(added, new(c.finder.Amounts(q, s)))
		until = min(until, freeUntil(x.Node))
		if !j.Request.AllowsSize(uint32(size + n + 1)) {
			continue
		}
		run := c.remainingRun(j, added)
		if refusal := c.checkGrowthLimits(run); refusal.IsSet() {
			reason = refusal
			break
		}
		reason = job.ReasonResources.With("the idle nodes would not make up for the cost of a restart in the time that is left")
		if c.isWorthGrowing(j, size+n+1, until) {
			best = run
		}
	}
	if best.Alloc == nil {
		c.noteWait(j.ID, reason)
		return nil
	}

	var shares []job.Share
	for _, x := range offer[:len(best.Alloc.Nodes)] {
		share, ok := x.Vacancy.Take(x.Node)
		if !ok { // for example, the fabric has no further channel
			break
		}
		shares = append(shares, share)
	}
	for len(shares) > 0 && !j.Request.AllowsSize(uint32(size+len(shares))) {
		shares = shares[:len(shares)-1]
	}
	if len(shares) == 0 {
		return nil
	}
	if c.limits.isEnforced() {
		c.limits.tracker.RecordStart(j, best.Alloc, best.Limit)
	}
	return shares
}

// checkGrowthLimits is checkExtraLimits for further workers. MaxTRESMins ends a job by its current size times all of its
// run time, so the time that has passed counts too.
func (c *cycle) checkGrowthLimits(extra limits.Run) job.PendingReason {
	if reason := c.checkExtraLimits(extra); reason.IsSet() || !c.limits.isEnforced() {
		return reason
	}
	j := extra.Job
	refusal := c.limits.tracker.CheckJobMinutes(limits.Run{Job: j, Alloc: joinAllocations(j.Alloc, extra.Alloc), Limit: j.Times.Limit})
	return refusal.Reason.With(refusal.Detail)
}

// largestSize returns the most nodes to which a job may grow in its partition, or why it may not grow now.
func (c *cycle) largestSize(j *job.Job) (int, job.PendingReason) {
	part, reason := c.checkPlacingAgain(j)
	if reason.IsSet() {
		return 0, reason
	}
	for _, r := range c.view.Reservations {
		if r.Name == j.Alloc.Reservation && !r.AcceptsJobsFrom(new(c.view.Requester(j, part))) {
			return 0, job.ReasonReservationInvalid.Withf("it may no longer use reservation %s", r.Name)
		}
	}
	p := &c.view.Partitions[part]
	most := int(j.Request.Size.MaxNodes)
	if p.MaxNodes != nil && !c.view.QOS(j.QOS).WaivedLimits().MaxNodes {
		most = min(most, int(*p.MaxNodes)-len(j.Alloc.Spares()))
	}
	if most <= int(j.Alloc.Size()) {
		return 0, job.ReasonPartitionNodeLimit.Withf("partition %s allows no more nodes", p.Name)
	}
	return most, job.PendingReason{}
}

// isWorthGrowing reports whether a job is likely to do more work at a larger size, if it has the new nodes until a time.
//
// It assumes that work is proportional to nodes, that the job runs for half of what remains of its time limit, and that a
// restart costs the time that the job asks for to save. A job that has been warned has already paid for the first one.
func (c *cycle) isWorthGrowing(j *job.Job, size int, until job.Time) bool {
	horizon := min(view.OrNever(j.Times.LimitEnd)-c.now, 2*maxGrowthHorizon) / 2
	var restart, cost job.Time
	if j.NodeFailAction() != job.NodeFailContinue {
		restart = job.Time(j.Request.Recovery.CheckpointSignal.Before) * view.Second
	}
	if j.Alloc.Resize == nil {
		cost = restart
	}
	if until-c.now < horizon {
		_, grace := reclaimTerms(c.view, j, c.preemptor.partitionNamed(j.Alloc.Partition))
		horizon = until - c.now - job.Time(grace)*view.Second
		cost += restart
	}
	return horizon > 0 && job.Time(size)*(horizon-cost) > job.Time(j.Alloc.Size())*horizon
}

// addShrink adds a part of an elastic job to the plan. The parts of one job share a command, so that it is rounded to an
// allowed size only once.
func (c *cycle) addShrink(v *victim, preemptor job.ID) {
	at := slices.IndexFunc(c.plan.Shrinks, func(s Shrink) bool { return s.Job == v.job.ID })
	if at < 0 {
		at = len(c.plan.Shrinks)
		c.plan.Shrinks = append(c.plan.Shrinks, Shrink{Job: v.job.ID, Attempt: v.job.Attempt.Number, For: preemptor, Grace: uint32(v.grace / view.Second)})
	}
	s := &c.plan.Shrinks[at]
	s.Grace = min(s.Grace, uint32(v.grace/view.Second))
	s.Cause = max(s.Cause, v.resizeCause())
	for i := range v.shares {
		s.Nodes = append(s.Nodes, c.view.Nodes[v.shares[i].node].Host.Node.ID)
	}
}

func (v *victim) resizeCause() job.ResizeCause {
	switch {
	case v.cause != job.PreemptedByRank:
		return job.ResizeReclaim
	case v.tenure == job.Grown:
		return job.ResizeTakeBack
	}
	return job.ResizePreemption
}
