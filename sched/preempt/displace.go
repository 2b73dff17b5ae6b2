package preempt

import (
	"cmp"
	"slices"
	"sort"

	"muster/job"
	"muster/sched/cycle"
	"muster/sched/fit"
	"muster/sched/limits"
	"muster/sched/quota"
	"muster/sched/view"
)

// A job may lack not nodes but quota: its account is at a limit such as GrpTRES, or has used up its
// guarantee. It can then displace jobs that hold the same quota, if it may preempt them.

// maxDisplaceFailures is the number of kinds of jobs for which a cycle tries that in vain.
const maxDisplaceFailures = 64

// Displace preempts for a job that a limit or its guarantee holds, and returns its slots, or nil.
func (pr *Preemptor) Displace(j *cycle.Candidate) []fit.Slot {
	if j.Claim = pr.cycle.Guarantees.ClaimOf(j); j.Claim.From > pr.now {
		j.Claim = cycle.Claim{}
	}
	e := pr.newRequest(j, SearchLater, view.Never).displace()
	if e == nil {
		return nil
	}
	pr.evict(j, e)
	return e.slots
}

// displace returns an eviction that starts the job sooner, or nil. Its victims are the jobs
// that hold the quota which a job needs, and any others that are then still in its way.
//
// Example: an account is limited to 8 GPUs, which two of its low-QOS jobs hold, 4 each. Its high-QOS job needs 4, and
// displaces one of them although other GPUs are idle.
func (r *request) displace() *eviction {
	c, j := r.cycle, r.job
	pr := r.preemptor
	q := j.Queries[0]
	key := j.RefusalKey(q)
	gaveUp := pr.undisplaceable[key] || len(pr.undisplaceable) >= maxDisplaceFailures
	if !canUsePreemption(q) || gaveUp && !j.HasPreempted() {
		return nil
	}
	set := pr.victimsOf(j.Pending.Job, j.Claim.Claim, q, false)
	if set.isEmpty() && !j.HasPreempted() {
		return nil
	}
	victims, s, ok := r.findDisplacedInRange(c.Guarantees.OnOwnedNodes(j), set)
	if !ok || !r.isWorthDisplacing(victims, &s) {
		pr.undisplaceable[key] = true
		return nil
	}
	if c.Budget.Quick {
		c.NeedsFull = true
		return nil
	}
	return &eviction{slots: []fit.Slot{s}, victims: victims, isLater: true}
}

// isWorthDisplacing reports whether a slot is sooner than the job would start without the victims, and meets its deadline.
func (r *request) isWorthDisplacing(victims []*victim, s *fit.Slot) bool {
	gainsNothing := s.Start >= r.before || len(victims) > 0 && r.limitsAllowBy(s)
	return !gainsNothing && !r.cycle.View.MissesDeadline(r.job.Pending.Job, r.job.Queries[0].Target.Partition, s.Start)
}

// limitsAllowBy reports whether the limits that hold a job now will allow it by the start of a slot
// without any preemption.
func (r *request) limitsAllowBy(s *fit.Slot) bool {
	c := r.cycle
	if !c.Limits.IsEnforced() || r.lastDisplacedEnd() > c.Now {
		return false
	}
	runs := []limits.Run{c.RunOf(r.job.Pending.Job, r.job.Queries[0], s)}
	start := c.Limits.Tracker.Forecast(runs, c.Now, c.Limits.RunningJobs).Start
	return c.Now < start && start <= s.Start
}

// findDisplacedInRange is findDisplaced for the largest size of a job with a range of nodes, or else for its smallest. An
// elastic job can grow later, so it displaces only for its smallest.
func (r *request) findDisplacedInRange(q *fit.Query, set *victimSet) ([]*victim, fit.Slot, bool) {
	request := r.job.Pending.Job.Request
	hasRange := int(request.Size.MaxNodes) > q.MinNodes
	if !hasRange || !request.Recovery.Elastic {
		if victims, s, ok := r.findDisplaced(q, set); ok || !hasRange {
			return victims, s, ok
		}
	}
	return r.findDisplaced(r.cycle.Finder.WithMaxNodes(q, q.MinNodes), set)
}

// findDisplaced returns the victims and the slot for displace. It leaves the profile unchanged.
func (r *request) findDisplaced(q *fit.Query, set *victimSet) ([]*victim, fit.Slot, bool) {
	c := r.cycle
	pr := r.preemptor
	idle, ok := c.Finder.OnIdleNodes(q)
	if !ok {
		return nil, fit.Slot{}, false
	}
	set = set.subset(func(v *victim) bool { return !v.suspends })
	holders, ok := smallestPrefixSet(r.quotaHolders(set.available()), func(some []*victim) bool { return r.quotaAllows(&idle, some) })
	if !ok {
		return nil, fit.Slot{}, false
	}
	start := r.lastDisplacedEnd()
	for _, v := range holders {
		start = max(start, v.earliestEnd(c.Now))
	}
	if start <= c.Now {
		return nil, fit.Slot{}, false // something else holds the job
	}

	var victims []*victim
	for _, v := range holders {
		victims = append(victims, v.endingAt(start))
	}
	undo := pr.release(victims)
	s, ok := r.placeAt(q, start)
	if !ok {
		var more []*victim
		more, s, ok = pr.findVictimsAt(start, q, set.subset(func(v *victim) bool { return !slices.Contains(holders, v) }))
		victims = append(victims, more...)
	}
	undo()
	if !ok || !r.quotaAllows(&s, victims) || len(pr.forbidden(set, victims)) > 0 {
		return nil, fit.Slot{}, false
	}
	// Any job may take back growth, including one that must then wait for a job ahead under the limit.
	takesBack := slices.ContainsFunc(holders, func(v *victim) bool { return v.tenure == job.Grown })
	if takesBack && c.Limits.CheckOrder(r.job, []limits.Run{c.RunOf(r.job.Pending.Job, q, &s)}).IsSet() {
		return nil, fit.Slot{}, false
	}
	return r.withoutNeedlessHolders(q, &s, victims, len(holders)), s, true
}

// withoutNeedlessHolders spares those of victims[:holders], which were chosen for their quota, that the job can do without.
// The other victims have to go for their nodes, and may free enough quota by themselves.
func (r *request) withoutNeedlessHolders(q *fit.Query, s *fit.Slot, victims []*victim, holders int) []*victim {
	if len(victims) == holders {
		return victims
	}
	for i := holders - 1; i >= 0; i-- {
		fewer := slices.Delete(slices.Clone(victims), i, i+1)
		undo := r.preemptor.release(fewer)
		isFree := r.cycle.Finder.IsFree(q, s)
		undo()
		if isFree && r.quotaAllows(s, fewer) {
			victims = fewer
		}
	}
	return victims
}

// placeAt places a job at a future time, on its promised nodes if they are free.
func (r *request) placeAt(q *fit.Query, start job.Time) (fit.Slot, bool) {
	c := r.cycle
	if r.job.PromisedTask(0) != nil {
		if slots, _ := c.Promises.Restore(r.job, start); slots != nil && c.Finder.IsFree(q, &slots[0]) {
			return slots[0], true
		}
	}
	return c.Finder.At(q.WithoutGrid(), start)
}

// quotaHolders returns those of the candidates that hold quota which a job needs, in the order in
// which to displace them: its own account's first, and exempt jobs last.
func (r *request) quotaHolders(candidates []*victim) []*victim {
	account := r.job.Pending.Job.Account
	var own, others, exempt []*victim
	for _, v := range candidates {
		switch {
		case v.job.Account != account && !r.cycle.Limits.SharesLimit(r.job, v.job):
		case v.exemptUntil > r.cycle.Now:
			exempt = append(exempt, v)
		case v.job.Account == account:
			own = append(own, v)
		default:
			others = append(others, v)
		}
	}
	slices.SortStableFunc(exempt, func(a, b *victim) int { return cmp.Compare(a.exemptUntil, b.exemptUntil) })
	return slices.Concat(own, others, exempt)
}

// lastDisplacedEnd returns when the jobs that are already being preempted will have left a job's
// limits. It is now if there are none.
func (r *request) lastDisplacedEnd() job.Time {
	last := r.cycle.Now
	for _, d := range r.preemptor.allDepartures() {
		if d.signalled && r.cycle.Limits.SharesLimit(r.job, d.job) {
			last = max(last, d.end)
		}
	}
	return last
}

// quotaAllows reports whether a job's limits and its claim allow it a slot once the given victims,
// and the jobs that are already being preempted, are gone.
func (r *request) quotaAllows(s *fit.Slot, victims []*victim) bool {
	c, j := r.cycle, r.job
	q := j.Queries[0]
	runs := []limits.Run{c.RunOf(j.Pending.Job, q, s)}
	if c.Guarantees.ApplyTo(j) && !r.hasClaimWithout(s, victims) {
		return false
	}
	if !c.Limits.IsEnforced() {
		return true
	}
	var ended []*job.Job
	last := r.lastDisplacedEnd()
	for _, v := range victims {
		ended = append(ended, v.components...)
		last = max(last, v.earliestEnd(c.Now))
	}
	for _, d := range r.preemptor.allDepartures() {
		if d.end <= last {
			ended = append(ended, d.job)
		}
	}
	ahead := c.Limits.RunsOf(c.Timetable.All, func(b *cycle.Booking) bool { return b.Slot.Start <= last && !b.Job.Summary.Terminating })
	return !c.Limits.Tracker.CheckStartsReplacing(ended, ahead, runs).Refused()
}

// hasClaimWithout reports whether a job may start in a slot, with its claim, once the victims are gone.
//
// Example: an account uses all 8 GPUs of its guarantee, and the slot has 4. The job has a full claim if the victims hold 4
// of those 8, but not if they hold only 2.
func (r *request) hasClaimWithout(s *fit.Slot, victims []*victim) bool {
	c, j := r.cycle, r.job
	var charges []*quota.Job
	for _, v := range victims {
		if v.charge != nil {
			charges = append(charges, v.charge)
		}
	}
	rebook := c.Guarantees.Unbook(charges)
	defer rebook()

	ownCharge := c.Guarantees.ChargeOf(j, j.Queries, []fit.Slot{*s})
	isStrongEnough := c.Guarantees.HasStrength(j.Claim.Strength)
	return isStrongEnough(ownCharge)
}

// smallestPrefixSet returns a sufficient subset of list from which no victim can be left out, and
// which reaches no further into the list than necessary. More victims must never suffice less.
//
// Example: to free 5 GPUs from victims with 1, 2, 4 and 8, it chooses those with 4 and 1.
func smallestPrefixSet(list []*victim, suffices func([]*victim) bool) (chosen []*victim, ok bool) {
	if !suffices(list) {
		return nil, false
	}
	for len(list) > 0 && !suffices(chosen) {
		last := sort.Search(len(list)-1, func(i int) bool { return suffices(slices.Concat(chosen, list[:i+1])) })
		chosen = append(chosen, list[last])
		list = list[:last]
	}
	return chosen, true
}
