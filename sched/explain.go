package sched

import (
	"slices"

	"muster/accounting"
	"muster/internal/bitset"
	"muster/job"
	"muster/sched/explain"
	"muster/sched/fit"
	"muster/sched/limits"
	"muster/sched/profile"
	"muster/sched/queue"
	"muster/sched/view"
)

// Explain runs a cycle up to a pending job and describes why the job waits. With the budget of the
// real cycles it finds the same planned start as they do. A component of a heterogeneous job stands
// for the whole job. Explain returns false if the job neither is in the queue nor waits for nodes while
// it runs.
func Explain(v *view.View, now job.Time, b Budget, id job.ID) (*explain.Explanation, bool) {
	return new(Cache).Explain(v, now, b, id)
}

// Explain is like the function Explain, and faster for successive views of one cluster.
func (cache *Cache) Explain(v *view.View, now job.Time, b Budget, id job.ID) (*explain.Explanation, bool) {
	c := newCycle(cache, v, now, b)
	first, last := c.entriesOf(id)
	if first < 0 {
		return c.explainRunning(id)
	}
	p := &c.view.Pending[c.queue[first].Index]
	var beyondPlan, mayImprove bool
	c.runThrough(first, last, func() {
		beyondPlan = c.isBeyondBudget()
		mayImprove = c.mayImprove()
	})

	stopped := &explain.Cycle{
		View: c.view, Now: now, Job: p, Ahead: countJobs(c.queue[:first]), Victims: c.victimsOf(p), Replacements: c.plan.Held,
		MayStartSooner: !mayImprove && c.promises.byJob[p.Summary.ID] != nil, Trials: cache.newTrials(v, now, b, id),
	}
	if d := c.plan.diagnosisOf(p.Summary.ID); d != nil {
		stopped.Reasons = d.Reasons
		stopped.Tentative = d.Tentative
	}
	for _, booked := range c.timetable.all {
		switch {
		case booked.kind == bookedCanceled:
		case booked.kind == bookedStart || booked.entry.Index != c.queue[first].Index:
			stopped.Booked = append(stopped.Booked, booked.describe())
		default:
			stopped.Own = appendFirstTask(stopped.Own, booked.describe())
			c.finder.Release(&booked.slot) // variations of the request replace the job
			if booked.charge != nil {
				c.guarantees.ledger.Unbook(booked.charge)
			}
		}
	}
	stopped.BeyondPlan = beyondPlan && len(stopped.Own) == 0
	probe := &prober{cycle: c, pending: p, maxSteps: c.probeStepLimit(), claims: cache.newClaimProber(v, now, b, id, stopped.Own)}
	if probe.claims != nil {
		stopped.Guarantee = probe.claims.describe()
	}
	stopped.Prober = probe
	return explain.Explain(stopped), true
}

// runThrough evaluates the queue up to a job, whose entries are from first to last, and the job itself. It calls
// atTurn when the jobs ahead are planned, and again if the job is beyond the reservation depth.
func (c *cycle) runThrough(first, last int, atTurn func()) {
	c.expectDiagnoses(last + 1)
	c.run(c.queue[:first])
	c.closePeers(&c.queue[first])
	atTurn()
	c.run(c.queue[first : last+1])
	if ahead := c.groups.depth.position(c.queue[first].Index); ahead >= 0 {
		c.planFirstDeferred(ahead)
		atTurn()
		c.planDeferred()
	}
}

// explainRunning returns why a running job does not get the nodes that it needs.
func (c *cycle) explainRunning(id job.ID) (*explain.Explanation, bool) {
	if slices.ContainsFunc(slices.Concat(c.view.ShortOfSpares, c.view.Elastic), func(j *job.Job) bool { return j.ID == id }) {
		c.finish(c.run(c.queue))
	}
	if c.replacements == nil || c.replacements.Waits[id] == nil {
		return nil, false
	}
	return &explain.Explanation{IsRunning: true, Reasons: c.replacements.Waits[id]}, true
}

// countJobs counts the jobs of some entries. A job has an entry for each of its partitions.
func countJobs(entries []queue.Entry) int {
	var seen bitset.Set
	for i := range entries {
		if !entries[i].Magnetic {
			seen.Add(int(entries[i].Index))
		}
	}
	return seen.Len()
}

func (b *booking) describe() explain.Slot {
	s := explain.Slot{Job: b.job.Summary.ID, Partition: b.query.Target.Partition, Start: b.slot.Start, End: b.slot.End, Nodes: b.slot.Nodes}
	if b.kind == bookedOpenEnded {
		s.Start = limits.FarFuture // the horizon of a grid looks like a real time
	}
	return s
}

// appendFirstTask adds s to slots, keeping only the earliest slot of an array.
func appendFirstTask(slots []explain.Slot, s explain.Slot) []explain.Slot {
	i := slices.IndexFunc(slots, func(other explain.Slot) bool { return other.Job == s.Job })
	if i < 0 {
		return append(slots, s)
	}
	if s.Start < slots[i].Start {
		slots[i] = s
	}
	return slots
}

// victimsOf returns the running jobs that the cycle has chosen to preempt for a job.
func (c *cycle) victimsOf(p *view.PendingJob) []explain.Victim {
	var victims []explain.Victim
	for _, v := range c.preemptor.chosen[p.Summary.ID] {
		if v.suspended || v.suspends && !v.signalled && v.endsBy(v.end) {
			continue
		}
		described := explain.Victim{Job: v.job.ID, Moved: v.cause == job.PreemptedToMove, Shrinks: v.isPart()}
		if at := slices.IndexFunc(victims, func(o explain.Victim) bool { return o.Job == described.Job }); at >= 0 {
			victims[at].Shrinks = victims[at].Shrinks && described.Shrinks
			continue
		}
		switch {
		case v.signalled:
		case v.suspends:
			described.At = v.end
		default:
			described.At = max(v.end-v.grace-view.Overrun, v.exemptUntil)
		}
		victims = append(victims, described)
	}
	return victims
}

// prober implements explain.Prober for one job of a stopped cycle.
type prober struct {
	cycle    *cycle
	pending  *view.PendingJob
	maxSteps int          // shared by all searches; 0 means no limit
	claims   *claimProber // nil if guarantees do not apply to the job
}

// probeStepLimit returns the Window.MaxSteps that gives further searches the budget of one cycle.
func (c *cycle) probeStepLimit() int {
	if c.budget.Steps == 0 {
		return 0
	}
	return c.profile.Steps + c.budget.Steps
}

// Resolve implements explain.Prober.
func (p *prober) Resolve(component *view.PendingJob, partition int) explain.Resolved {
	c := p.cycle
	r, _ := c.findReservation(component.Job, partition)
	q := c.finder.NewQuery(fit.Target{Class: component.Class, Partition: partition, Reservation: r, UsesSparePools: c.view.MayUseSparePools(component.Job, partition)})
	resolved := explain.Resolved{Need: q.Need, MinNodes: q.MinNodes, Nodes: q.Nodes.List, Pooled: q.PooledNodes()}
	if s, ok := c.finder.OnIdleNodes(q); ok {
		resolved.Usage = accounting.AllocationInUse(new(c.finder.Amounts(q, &s)))
	} else {
		resolved.Usage = component.Info.MinUsage
	}
	return resolved
}

// Earliest implements explain.Prober.
func (p *prober) Earliest(r *job.Request, before job.Time) explain.Start {
	c := p.cycle
	changed := *p.pending.Job
	changed.Request = r
	variant := view.NewPendingJob(&changed, view.NewClass(r), new(view.NewJobInfo(&changed, p.pending.Info.Subject)))
	before = min(before, c.profile.Horizon())
	best := explain.Start{At: view.Never}
	for _, name := range r.Partitions {
		partition := int16(c.view.PartitionIndex(name))
		if at := c.earliestFree(c.candidateFor(&variant, partition), before, p.maxSteps); at < best.At {
			best = explain.Start{At: at}
		}
		if p.claims == nil || best.At <= c.now {
			continue
		}
		if claimed := p.claims.earliest(&variant, partition, min(before, best.At)); claimed.At < best.At {
			best = claimed
		}
	}
	return best
}

// earliestFree returns when a plain job could start without preempting, or Never unless that is before the
// given time.
func (c *cycle) earliestFree(j *candidate, before job.Time, maxSteps int) job.Time {
	variant, cp := j.pending, j.classes[0]
	if len(c.checkRules(variant, cp)) > 0 || c.limits.checkMinimum(variant, cp).IsSet() {
		return view.Never
	}
	r, unavailable := c.findReservation(variant.Job, int(cp.index))
	if unavailable.IsSet() || c.checkBorrowing(j).IsSet() {
		return view.Never
	}
	q := c.queryFor(cp, r, c.waitsForSwitches(variant.Job))
	if c.finder.Infeasible(q) != nil {
		return view.Never
	}
	s, ok := c.finder.At(q, c.now)
	if !ok && before > c.now+1 {
		s, ok = c.finder.Earliest(q, profile.Window{Before: before, MaxSteps: maxSteps})
	}
	if !ok || s.Start >= before || c.timetable.checkOpenEnded(q, &s).IsSet() {
		return view.Never
	}
	if c.checkGuarantees(j, []*fit.Query{q}, []fit.Slot{s}).IsSet() {
		return view.Never
	}
	if t := c.limits.tracker; t != nil && t.CheckStarts([]limits.Run{c.runOf(variant.Job, q, &s)}).Refused() {
		return view.Never
	}
	return s.Start
}
