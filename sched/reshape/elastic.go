package reshape

import (
	"cmp"
	"slices"

	"muster/job"
	"muster/partition"
	"muster/sched/cycle"
	"muster/sched/fit"
	"muster/sched/limits"
	"muster/sched/preempt"
	"muster/sched/view"
)

// Elastic jobs grow after the whole queue has been evaluated, into what is still idle. Any job can take those nodes back
// (package preempt), so growth may use the holes before backfill reservations. Nothing is stored while a job saves in order to
// grow: every cycle finds its nodes again, and the one after it has stopped hands them over.

const (
	// maxGrowthSearches is the number of jobs for which a cycle looks for nodes to offer. Each search reads all nodes.
	maxGrowthSearches = 32
	// maxGrowthHorizon stands for the remaining run time of a job without a time limit.
	maxGrowthHorizon = 7 * 24 * 60 * view.Minute
)

// yieldToReservations takes back the nodes into which elastic jobs have grown when advance reservations need them. A job that
// has lost others since, and cannot do without them, is requeued.
//
// Example: a job with a grace time of 5 minutes has grown into n4, which is reserved from 12:00. It is told to give n4 up
// shortly before 11:55.
func (p *Planner) yieldToReservations() {
	if !p.view.HasGrownJobs && p.view.JobsNeeding(view.Resize) == nil {
		return
	}
	var jobs []*job.Job
	due := map[job.ID][]job.NodeID{}
	for _, r := range p.view.Reservations {
		for _, id := range r.Nodes {
			for _, j := range p.dueToLeave(r, id) {
				if due[j.ID] == nil {
					jobs = append(jobs, j)
				}
				due[j.ID] = append(due[j.ID], id)
			}
		}
	}
	for _, j := range jobs {
		change := j.NewReshape(job.Shrink, due[j.ID])
		change.Cause = job.ResizeTakeBack
		_, change.Grace = p.view.ReclaimTerms(j)
		if j.SharesToReturn(change.Leave) != nil {
			p.cycle.AddReshape(change)
		} else if j.IsResizable() && j.Request.IsRequeueable() {
			p.preemptor.Preemptions = append(p.preemptor.Preemptions, preempt.Preemption{Victim: j.ID, Attempt: j.Attempt.Number, Requeue: true, Grace: change.Grace})
		}
	}
}

// dueToLeave returns the jobs that have grown into a node of a reservation, and must be told to leave it now: one grace time
// before its start or, if they could not be requeued then, at once.
func (p *Planner) dueToLeave(r *partition.Reservation, id job.NodeID) (jobs []*job.Job) {
	start, _, occurs := r.Occurrence(p.now, view.Never)
	node, known := p.finder.NodeIndex(id)
	if !occurs || !known {
		return nil
	}
	start = max(start, p.now)
	for _, a := range p.view.Nodes[node].Allocs {
		wasGrown := a.Share.Tenure == job.Grown || a.Share.JoinedIn > 0 && !r.HasFlag(partition.FlagIgnoreJobs)
		endsInTime := view.OrNever(a.Until) <= start
		if !wasGrown || !a.IsPreemptible() || endsInTime || !p.finder.IsReservedAgainst(a.Record, node, start) {
			continue
		}
		_, grace := p.view.ReclaimTerms(a.Record)
		if due := start - job.Time(grace)*view.Second - view.Overrun; due > p.now && a.Record.Request.IsRequeueable() {
			p.cycle.Alarm.Set(due)
		} else {
			jobs = append(jobs, a.Record)
		}
	}
	return jobs
}

// EnforceShrinks takes the nodes that elastic jobs have not given up within their grace time.
func (p *Planner) EnforceShrinks() {
	for _, j := range p.view.JobsNeeding(view.Resize) {
		deadline := j.Alloc.ReturnDeadline()
		p.cycle.Alarm.Set(deadline)
		if deadline != 0 && deadline <= p.now {
			p.cycle.AddReshape(j.NewReshape(job.TakeOverdue, nil))
		}
	}
}

// AfterQueue offers the idle nodes to elastic jobs, first to those that are already saving for them.
//
// Example: a job with --nodes=2-8 runs on 2 nodes, and 3 are idle. One cycle offers them, and the job is warned. The cycle
// after it has saved and stopped gives it those that are still idle.
func (p *Planner) AfterQueue() {
	c := p.cycle
	var growing, due []*job.Job
	for _, j := range p.view.JobsNeeding(view.Resize) {
		switch next := p.nextGrowth(j); {
		case p.preemptor.IsVictim(j.ID) || !j.IsResizable():
		case j.Alloc.Resize.IsGrowth() && (j.IsRecovering() || p.now < j.Alloc.Resize.Deadline):
			growing = append(growing, j)
		case j.Alloc.Resize.IsGrowth():
			p.note(j, job.ReasonResources.With("it has not answered the warning to grow, and is not restarted for that"))
		case !j.MayGrow():
		case p.now < next:
			p.note(j, job.ReasonResources.With("it grows at most once per resize_interval"))
			c.Alarm.Set(next)
		default:
			due = append(due, j)
		}
	}
	if len(due) > maxGrowthSearches { // take turns
		first := int(p.now/view.Second) * maxGrowthSearches % len(due)
		due = slices.Concat(due[first:], due[:first])[:maxGrowthSearches]
		c.Alarm.Set(p.now + view.Minute + view.Second)
	}
	if len(growing)+len(due) == 0 {
		return
	}

	p.preemptor.CloseAllSurplus()
	holders, freeUntil := p.growthHoles()
	defer c.ReleaseBookings(holders)()
	for _, j := range slices.Concat(growing, due) {
		isBlocked := p.Waits[j.ID] != nil
		shares := p.takeIdleNodes(j, freeUntil)
		completesGrowth := j.AwaitsGrowth() && !isBlocked
		beginsGrowth := j.Alloc.Resize == nil && shares != nil
		if completesGrowth || beginsGrowth {
			p.cycle.AddReshape(j.NewReshape(job.Grow, nil, shares...))
		}
	}
}

// nextGrowth returns the end of the resize interval that began with a job's latest start or change of nodes.
func (p *Planner) nextGrowth(j *job.Job) job.Time {
	return max(j.Times.Start, j.Times.Resized) + job.Time(p.view.Policy.ResizeInterval)*view.Second
}

// growthHoles returns the backfill reservations whose jobs can take nodes back in time, and a function that gives the
// first of their starts on a node, or Never.
func (p *Planner) growthHoles() (holders []*cycle.Booking, freeUntil func(node int) job.Time) {
	starts := map[int]job.Time{}
	freeUntil = func(node int) job.Time { return view.OrNever(starts[node]) }
	for _, b := range p.cycle.Timetable.All {
		if b.Kind != cycle.BookedStart && b.IsDistant(p.cycle.ReclaimDeadline()) && b.MayPreemptLater() && !p.finder.IsPadded(b.Query, &b.Slot) {
			holders = append(holders, b)
			b.Slot.AllNodes(func(node int) { starts[node] = min(freeUntil(node), b.Slot.Start) })
		}
	}
	return holders, freeUntil
}

// takeIdleNodes takes the nodes for the largest size to which a job may grow and for which that pays. It returns the job's
// shares of them, or notes why there are none.
func (p *Planner) takeIdleNodes(j *job.Job, freeUntil func(node int) job.Time) []job.Share {
	size := int(j.Alloc.Size())
	most, reason := p.largestSize(j)
	var offer []match
	if !reason.IsSet() {
		offer = p.matchGrowth(j, most-size, freeUntil)
		reason = job.ReasonResources.With("too few suitable nodes are idle for its next size")
	}
	added := &job.Allocation{Partition: j.Alloc.Partition}
	until := view.Never
	var best limits.Run
	for n, x := range offer {
		q, s := x.vacancy.SlotOn(x.node)
		added = joinAllocations(added, new(p.finder.Amounts(q, s)))
		until = min(until, freeUntil(x.node))
		if !j.Request.AllowsSize(uint32(size + n + 1)) {
			continue
		}
		run := p.remainingRun(j, added)
		if refusal := p.checkGrowth(q, run); refusal.IsSet() {
			reason = refusal
			break
		}
		reason = job.ReasonResources.With("the idle nodes would not make up for the cost of a restart in the time that is left")
		if p.isWorthGrowing(j, size+n+1, until) {
			best = run
		}
	}
	if best.Alloc == nil {
		p.note(j, reason)
		return nil
	}

	var shares []job.Share
	for _, x := range offer[:len(best.Alloc.Nodes)] {
		share, ok := x.vacancy.Take(x.node)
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
	if p.cycle.Limits.IsEnforced() {
		p.cycle.Limits.Tracker.RecordStart(j, best.Alloc, best.Limit)
	}
	return shares
}

// checkGrowth is checkEnlargement for further workers. MaxTRESMins ends a job by its current size times all of its
// run time, so the time that has passed counts too.
func (p *Planner) checkGrowth(q *fit.Query, extra limits.Run) job.PendingReason {
	if reason := p.checkEnlargement(q, extra); reason.IsSet() || !p.cycle.Limits.IsEnforced() {
		return reason
	}
	j := extra.Job
	refusal := p.cycle.Limits.Tracker.CheckJobMinutes(limits.Run{Job: j, Alloc: joinAllocations(j.Alloc, extra.Alloc), Limit: j.Times.Limit})
	return refusal.Reason.With(refusal.Detail)
}

// largestSize returns the most nodes to which a job may grow in its partition, or why it may not grow now.
func (p *Planner) largestSize(j *job.Job) (int, job.PendingReason) {
	part, reason := p.cycle.CheckPlacingAgain(j)
	if reason.IsSet() {
		return 0, reason
	}
	target := &p.view.Partitions[part]
	most := int(j.Request.Size.MaxNodes)
	if target.MaxNodes != nil && !p.view.QOS(j.QOS).WaivedLimits().MaxNodes {
		most = min(most, int(*target.MaxNodes)-len(j.Alloc.Spares()))
	}
	if most <= int(j.Alloc.Size()) {
		return 0, job.ReasonPartitionNodeLimit.Withf("partition %s allows no more nodes", target.Name)
	}
	return most, job.PendingReason{}
}

// isWorthGrowing reports whether a job is likely to do more work at a larger size, if it has the new nodes until a time.
//
// It assumes that work is proportional to nodes, that the job runs for half of what remains of its time limit, and that a
// restart costs the time that the job asks for to save. A job that has been warned has already paid for the first one.
//
// Example: with 60 minutes left and 5 to save, 4 nodes do 4*30 = 120 node-minutes. 5 nodes do 5*25 = 125, so the job
// grows. With 40 minutes left it is 80 against 75, and it does not.
func (p *Planner) isWorthGrowing(j *job.Job, size int, until job.Time) bool {
	horizon := min(view.OrNever(j.Times.LimitEnd)-p.now, 2*maxGrowthHorizon) / 2
	var restart, cost job.Time
	if j.NodeFailAction() != job.NodeFailContinue {
		restart = job.Time(j.Request.Recovery.CheckpointSignal.Before) * view.Second
	}
	if j.Alloc.Resize == nil {
		cost = restart
	}
	if until-p.now < horizon {
		_, grace := p.view.ReclaimTerms(j)
		horizon = until - p.now - job.Time(grace)*view.Second
		cost += restart
	}
	return horizon > 0 && job.Time(size)*(horizon-cost) > job.Time(j.Alloc.Size())*horizon
}

// matchGrowth returns at most want nodes on which an elastic job has room now, the best first and in whole segments. It prefers
// those with a later freeUntil, and takes no resources.
func (p *Planner) matchGrowth(j *job.Job, want int, freeUntil func(node int) job.Time) []match {
	s := p.finder.NewSubstitution(j)
	at := slices.IndexFunc(j.Alloc.Nodes, func(s job.Share) bool { return s.IsWorking() })
	if s == nil || at < 0 {
		return nil
	}
	like := j.Alloc.Nodes[at]
	size := max(1, int(j.Request.Placement.Segment))
	nextSegment := func() *fit.Vacancy {
		if size > 1 {
			like.Segment++
		}
		return s.Vacancy(new(like))
	}
	for i := range j.Alloc.Nodes {
		like.Segment = max(like.Segment, j.Alloc.Nodes[i].Segment)
	}
	vacancy := nextSegment()

	options := p.optionsFor(request{job: j, purpose: view.Resize}, s)
	options = slices.DeleteFunc(options, func(o option) bool { return !vacancy.HasRoom(o.node) })
	for i := range options {
		options[i].isShort = vacancy.IsShortOn(options[i].node)
	}
	slices.SortStableFunc(options, func(a, b option) int {
		return cmp.Or(cmp.Compare(freeUntil(b.node), freeUntil(a.node)), compareBools(a.fallback, b.fallback),
			compareBools(a.isShort, b.isShort), cmp.Compare(a.risk, b.risk))
	})
	nodes := make([]int, len(options))
	for i, o := range options {
		nodes[i] = o.node
	}

	var list []match
	for i, node := range s.Extend(nodes, want) {
		if i > 0 && size > 1 && i%size == 0 {
			vacancy = nextSegment()
		}
		list = append(list, match{option: option{node: node}, found: true, vacancy: vacancy})
	}
	return list
}
