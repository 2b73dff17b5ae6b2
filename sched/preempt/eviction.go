package preempt

import (
	"cmp"
	"slices"

	"muster/internal/bitset"
	"muster/job"
	"muster/sched/cycle"
	"muster/sched/fit"
	"muster/sched/limits"
	"muster/sched/profile"
	"muster/sched/quota"
	"muster/sched/view"
)

// A job that cannot preempt its way in now may be able to later: when exempt times are over, when jobs
// that it may not preempt have ended, or when its guarantee has room. It is planned for that time. Its
// victims are earmarked in every cycle, and signalled one grace time before its start.

// maxLaterSearches is the number of jobs per cycle for which that time is searched. Each search
// reads the timelines of all nodes.
const maxLaterSearches = 16

// immediately stands for the start that follows from signalling the victims in this cycle.
const immediately job.Time = 0

// eviction is a way to make room for a job. Finding one changes nothing.
type eviction struct {
	slots      []fit.Slot // by component
	victims    []*victim
	isLater    bool // the victims are signalled in time for the slots, rather than at once
	rebalances bool // the job is itself a borrower

	moved    []*victim  // those of the victims that restart elsewhere
	restarts []fit.Slot // of moved
}

func (e *eviction) start() job.Time { return e.slots[0].Start }

// evictionSearch searches for an eviction by one right of a job.
type evictionSearch struct {
	cycle     *cycle.State
	preemptor *Preemptor
	job       *cycle.Candidate
	claim     cycle.Claim
	timing    Timing
	before    job.Time // the job must start before this time

	sets []*victimSet // by component
	// borrowers is set if jobs may be moved. It holds the victims that may go to make room for those.
	borrowers *victimSet
}

func (pr *Preemptor) newEvictionSearch(j *cycle.Candidate, cl cycle.Claim, timing Timing, before job.Time) *evictionSearch {
	if cl.From > pr.now && (cl.Strength < quota.FullClaim || pr.view.Preempts()) {
		// Nobody is signalled before the claim holds. A sibling account may yet take it away, and a job that
		// starts early, as a borrower, may be preempted by its own victims.
		cl.From += job.Time(pr.view.Policy.Preempt.ReclaimGraceTime)*view.Second + view.Overrun
	}
	s := &evictionSearch{cycle: pr.cycle, preemptor: pr, job: j, claim: cl, timing: timing, before: before}
	for i, q := range j.Queries {
		set := pr.victimsOf(j.Components[i].Job, cl.Claim, q, false)
		if j.IsHeterogeneous() {
			set = set.subset(func(v *victim) bool { return !v.suspends })
		}
		s.sets = append(s.sets, set)
	}
	return s
}

// find returns an eviction in whose slots the job has its claim, or nil.
func (s *evictionSearch) find() *eviction {
	c := s.cycle
	if s.claim.From >= min(s.before, c.Profile.Horizon()) || !slices.ContainsFunc(s.sets, func(set *victimSet) bool { return !set.isEmpty() }) {
		return nil
	}
	strength := s.claim.Strength
	if strength == quota.SurplusClaim {
		strength = quota.NoClaim
	}
	var e *eviction
	slots := c.Guarantees.Steer(s.job, s.job.Queries, c.Guarantees.HasStrength(strength), func(queries []*fit.Query) []fit.Slot {
		e = s.soonest(queries)
		q := queries[0]
		acceptsLessTime := len(queries) == 1 && q.MinLimit != 0 && q.MinLimit < q.Limit
		if e == nil && s.claim.Exists() && acceptsLessTime {
			e = s.soonest([]*fit.Query{q.WithMinLimit()})
		}
		if e == nil || s.gainsTooLittle(e) {
			return nil
		}
		return e.slots
	})
	if slots == nil || c.Guarantees.Check(s.job, s.job.Queries, slots).IsSet() {
		return nil
	}
	e.rebalances = s.claim.Strength == quota.SurplusClaim
	return e
}

func (s *evictionSearch) soonest(queries []*fit.Query) *eviction {
	var e *eviction
	if s.claim.From <= max(s.cycle.Now, s.sets[0].latest) {
		e = s.at(immediately, queries)
	}
	switch {
	case s.timing == OnlyNow:
		return e
	case e == nil:
		return s.later(queries)
	}
	return cmp.Or(s.worthWaitingFor(e, queries), e)
}

// gainsTooLittle reports whether a job starts within the time of a reclaim anyway, and loses less by waiting
// for that than the victims of e would.
func (s *evictionSearch) gainsTooLittle(e *eviction) bool {
	if !s.claim.Exists() || s.before > s.deadline() {
		return false
	}
	var loss uint64
	for _, v := range e.victims {
		loss += v.loss
	}
	return loss > s.preemptor.sizeIn(s.job.Queries, e.slots)*uint64(s.before-e.start())
}

// deadline returns how long a job with a claim may wait to spare its victims.
func (s *evictionSearch) deadline() job.Time {
	if p := s.job.PromisedTask(0); p != nil {
		return min(s.cycle.ReclaimDeadline(), p.Start) // or new borrowers would put it off for ever
	}
	return s.cycle.ReclaimDeadline()
}

// worthWaitingFor returns an eviction that loses much less than e, and is possible once more borrowers
// have had their minimum run time. The guarantee allows for that wait. It returns nil if there is none.
func (s *evictionSearch) worthWaitingFor(e *eviction, queries []*fit.Query) *eviction {
	if !s.claim.Exists() || len(e.victims) == 0 {
		return nil
	}
	start := s.lastExemptEnd(s.deadline())
	if start <= e.start() {
		return nil
	}
	later := s.at(start, queries)
	if later == nil || len(later.victims) == 0 {
		return nil
	}
	// The job's wait is a loss too.
	loss := costOf(later.victims)
	loss[0] += s.preemptor.sizeIn(queries, e.slots) * uint64(start-e.start())
	if loss.compare(costOf(e.victims)) >= 0 {
		return nil
	}
	return later
}

// sizeIn returns victim.size for a job in some slots.
func (pr *Preemptor) sizeIn(queries []*fit.Query, slots []fit.Slot) (size uint64) {
	for i := range slots {
		alloc := pr.finder.Amounts(queries[i], &slots[i])
		alloc.CPUs = 0 // count those that it keeps from other users too
		for k := range alloc.Nodes {
			h := pr.cycle.HoldingOf(queries[i], &slots[i], &alloc, k)
			alloc.CPUs += uint32(h.Cores * h.Host.Threads)
		}
		size += pr.sizeOf(&alloc)
	}
	return size
}

// lastExemptEnd returns the last time up to a deadline at which an exempt victim can be gone, or 0.
func (s *evictionSearch) lastExemptEnd(deadline job.Time) (last job.Time) {
	for _, v := range s.sets[0].exempt {
		if end := v.earliestEnd(s.cycle.Now); !v.gone && end <= deadline {
			last = max(last, end)
		}
	}
	return last
}

// later returns the eviction with the first later start, or nil.
func (s *evictionSearch) later(queries []*fit.Query) *eviction {
	promised := s.asPromised(queries)
	if s.timing != SearchLater || !s.preemptor.MaySearchLater() && !s.preemptor.IsLeader(s.job) {
		return promised
	}
	s.preemptor.spent.laterSearches++
	before := s.before
	if promised != nil {
		before = promised.start()
	}

	start := s.claim.From
	if len(queries) == 1 {
		start = s.preemptor.earliestWithout(s.sets[0], queries[0], start, before)
	}
	// Guarantees may not spare all the victims that the first start needs.
	starts := []job.Time{start, max(start, s.lastExemptEnd(s.cycle.ReclaimDeadline())), max(start, s.lastExemptEnd(before-1))}
	for _, start := range slices.Compact(starts) {
		if s.cycle.Now < start && start < before {
			if e := s.at(start, queries); e != nil {
				return e
			}
		}
	}
	return promised
}

// asPromised returns an eviction for the promised start and nodes, or nil. Other nodes may be cheaper only
// because they were freed for another job.
func (s *evictionSearch) asPromised(queries []*fit.Query) *eviction {
	narrow := *s
	narrow.sets = slices.Clone(s.sets)
	queries = slices.Clone(queries)
	for i, q := range queries {
		p := s.job.PromisedTask(i)
		if p == nil || p.Start <= s.cycle.Now || p.Start >= s.before {
			return nil
		}
		nodes := s.cycle.Promises.NodesOf(p)
		queries[i] = q.OnNodes(nodes.Has)
		narrow.sets[i] = s.sets[i].subset(func(v *victim) bool { return v.isOn(nodes) })
	}
	return narrow.at(s.job.PromisedTask(0).Start, queries)
}

// at returns the cheapest eviction for a start that the job's deadline and limits allow, or nil.
func (s *evictionSearch) at(start job.Time, queries []*fit.Query) *eviction {
	j := s.job
	e := s.chooseVictims(start, queries)
	if s.borrowers != nil {
		e = s.withRestarts(e, start, queries)
	}
	isInWindow := e != nil && s.claim.From <= e.start() && e.start() < s.before
	if !isInWindow || s.cycle.View.MissesDeadline(j.Pending.Job, queries[0].Target.Partition, e.start()) {
		return nil
	}
	if s.preemptor.limitsAllowSlots(j, queries, e.slots) {
		return e
	}
	if narrow := s.cycle.Limits.Narrow(j.Pending, queries[0], &e.slots[0]); narrow != nil && len(queries) == 1 {
		return s.at(start, []*fit.Query{narrow})
	}
	return nil
}

func (pr *Preemptor) limitsAllowSlots(j *cycle.Candidate, queries []*fit.Query, slots []fit.Slot) bool {
	c := pr.cycle
	if c.Limits.Tracker == nil {
		return true
	}
	runs := make([]limits.Run, len(queries))
	for i, q := range queries {
		runs[i] = c.RunOf(j.Components[i].Job, q, &slots[i])
	}
	return c.Limits.AllowLater(j, runs, slots[0].Start, max(slots[0].Start, pr.lastEnd))
}

// chooseVictims makes room for all components of the job, or returns nil.
func (s *evictionSearch) chooseVictims(start job.Time, queries []*fit.Query) *eviction {
	if len(queries) == 1 {
		victims, slot, ok := s.victimsFor(start, queries[0], s.sets[0])
		if !ok {
			return nil
		}
		return &eviction{slots: []fit.Slot{slot}, victims: victims, isLater: start != immediately}
	}

	queries = slices.Clone(queries)
	for i, q := range queries {
		queries[i] = q.WithoutGrid()
	}
	e := &eviction{isLater: start != immediately}
	var common job.Time
	fit.TryOrders(len(queries), func(order []int) (stuck int) {
		e.victims, common, stuck = s.victimsInOrder(start, queries, order)
		return stuck
	})
	if len(e.victims) == 0 {
		return nil
	}
	defer s.preemptor.release(e.victims)()
	if e.slots, _ = s.cycle.Finder.AllAt(queries, common); e.slots == nil {
		return nil
	}
	return e
}

func (s *evictionSearch) victimsFor(start job.Time, q *fit.Query, set *victimSet) ([]*victim, fit.Slot, bool) {
	if start == immediately {
		return s.preemptor.findVictimsKeepingOrder(q, set, s.before)
	}
	return s.preemptor.findVictimsAt(start, q, set)
}

// victimsInOrder finds victims for one component after the other, and the time at which all can start.
// order and stuck are as in fit.TryOrders.
func (s *evictionSearch) victimsInOrder(start job.Time, queries []*fit.Query, order []int) (all []*victim, common job.Time, stuck int) {
	common = max(s.cycle.Now, start)
	var used bitset.Set
	for position, i := range order {
		q := queries[i].OnNodes(func(node int) bool { return !used.Has(node) }).Excluding(&used)
		var victims []*victim
		slot, ok := s.cycle.Finder.At(q, common) // the victims so far may leave enough
		if !ok {
			victims, slot, ok = s.victimsFor(start, q, s.sets[i])
		}
		if !ok {
			return nil, view.Never, position
		}
		defer s.preemptor.assume(victims, []fit.Slot{slot})()
		for k := range slot.Nodes {
			used.Add(slot.Nodes[k].Candidate)
		}
		all = append(all, victims...)
		common = max(common, slot.Start)
	}
	return all, common, 0
}

// earliestWithout returns the first time in [from, before) at which a job fits if all victims of a set are
// preempted as soon as they may be, or Never.
func (pr *Preemptor) earliestWithout(set *victimSet, q *fit.Query, from, before job.Time) job.Time {
	var leaving []*victim
	soonest := view.Never
	for _, v := range set.available() {
		if end := v.earliestEnd(pr.now); end < before {
			leaving = append(leaving, v.endingAt(end))
			soonest = min(soonest, end)
		}
	}
	if leaving == nil {
		return view.Never
	}
	defer pr.release(leaving)()
	// These searches share one budget of their own.
	defer func(steps int) { pr.profile.Steps = steps }(pr.profile.Steps)
	w := profile.Window{From: max(from, soonest), Before: min(before, pr.profile.Horizon())}
	if pr.cycle.Budget.Steps > 0 {
		w.MaxSteps = pr.profile.Steps + max(1, pr.cycle.Budget.Steps/maxLaterSearches)
	}
	s, ok := pr.finder.Earliest(pr.finder.Reconsider(q), w)
	if !ok {
		return view.Never
	}
	return s.Start
}

// earliestEnd returns when the victim's resources are free if it is preempted as soon as it may be.
func (v *victim) earliestEnd(now job.Time) job.Time {
	if v.exemptUntil <= now {
		return v.end
	}
	return v.endIfPreemptedAt(v.exemptUntil + view.Overrun) // no cycle runs at that very moment
}

// endingAt returns a copy of the victim that is gone at the given time.
func (v *victim) endingAt(end job.Time) *victim {
	later := *v
	later.original = v
	later.end = end
	return &later
}
