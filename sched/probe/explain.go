// Package probe answers questions about a job by running scheduling cycles of its own: why it waits, and when it will start.
// It commits nothing. Package explain turns what it finds into an explanation.
package probe

import (
	"slices"

	"muster/accounting"
	"muster/internal/bitset"
	"muster/job"
	"muster/sched"
	"muster/sched/cycle"
	"muster/sched/explain"
	"muster/sched/fit"
	"muster/sched/limits"
	"muster/sched/profile"
	"muster/sched/queue"
	"muster/sched/view"
)

// Cache makes successive questions about one cluster faster. The zero value is ready to use, for one question at a time.
type Cache struct {
	main   cycle.Cache
	claims cycle.Cache // see claimProber
	trials cycle.Cache // for modified views, which would displace what main holds about nodes
}

// Explain runs a cycle up to a pending job and describes why the job waits. With the budget of the
// real cycles it finds the same planned start as they do. A component of a heterogeneous job stands
// for the whole job. Explain returns false if the job neither is in the queue nor waits for nodes while
// it runs.
func Explain(v *view.View, now job.Time, b cycle.Budget, id job.ID) (*explain.Explanation, bool) {
	return new(Cache).Explain(v, now, b, id)
}

// Explain is like the function Explain, and faster for successive views of one cluster.
func (cache *Cache) Explain(v *view.View, now job.Time, b cycle.Budget, id job.ID) (*explain.Explanation, bool) {
	run := sched.Begin(&cache.main, v, now, b)
	c := run.Cycle
	first, last := entriesOf(run, id)
	if first < 0 {
		return explainRunning(run, id)
	}
	p := &c.View.Pending[run.Queue[first].Index]
	var beyondPlan, mayImprove bool
	run.EvaluateThrough(first, last, func() {
		beyondPlan = c.IsBeyondBudget()
		mayImprove = c.MayImprove()
	})

	stopped := &explain.Cycle{
		View: c.View, Now: now, Job: p, Ahead: countJobs(run.Queue[:first]), Victims: run.Preemptor.TargetsOf(p.Summary.ID), Replacements: c.Held,
		MayStartSooner: !mayImprove && c.Promises.ByJob[p.Summary.ID] != nil, Trials: cache.newTrials(v, now, b, id),
	}
	if d := run.Plan.DiagnosisOf(p.Summary.ID); d != nil {
		stopped.Reasons = d.Reasons
		stopped.Tentative = d.Tentative
	}
	for _, booked := range c.Timetable.All {
		switch {
		case booked.Kind == cycle.BookedCanceled:
		case booked.Kind == cycle.BookedStart || booked.Entry.Index != run.Queue[first].Index:
			stopped.Booked = append(stopped.Booked, describeBooking(booked))
		default:
			stopped.Own = appendFirstTask(stopped.Own, describeBooking(booked))
			c.Finder.Release(&booked.Slot) // variations of the request replace the job
			if booked.Charge != nil {
				c.Guarantees.Ledger.Unbook(booked.Charge)
			}
		}
	}
	stopped.BeyondPlan = beyondPlan && len(stopped.Own) == 0
	probe := &prober{cycle: c, pending: p, maxSteps: probeStepLimit(c), claims: cache.newClaimProber(v, now, b, id, stopped.Own)}
	if probe.claims != nil {
		stopped.Guarantee = probe.claims.describe()
	}
	stopped.Prober = probe
	return explain.Explain(stopped), true
}

// explainRunning returns why a running job does not get the nodes that it needs.
func explainRunning(run *sched.Run, id job.ID) (*explain.Explanation, bool) {
	if slices.ContainsFunc(run.Cycle.View.JobsNeeding(view.Spare, view.Resize), func(j *job.Job) bool { return j.ID == id }) {
		run.Finish(run.Evaluate(run.Queue))
	}
	if run.Reshaper.Waits[id] == nil {
		return nil, false
	}
	return &explain.Explanation{IsRunning: true, Reasons: run.Reshaper.Waits[id]}, true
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

func describeBooking(b *cycle.Booking) explain.Slot {
	s := explain.Slot{Job: b.Job.Summary.ID, Partition: b.Query.Target.Partition, Start: b.Slot.Start, End: b.Slot.End, Nodes: b.Slot.Nodes}
	if b.Kind == cycle.BookedOpenEnded {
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

// prober implements explain.Prober for one job of a stopped cycle.
type prober struct {
	cycle    *cycle.State
	pending  *view.PendingJob
	maxSteps int          // shared by all searches; 0 means no limit
	claims   *claimProber // nil if guarantees do not apply to the job
}

// probeStepLimit returns the Window.MaxSteps that gives further searches the budget of one cycle.
func probeStepLimit(c *cycle.State) int {
	if c.Budget.Steps == 0 {
		return 0
	}
	return c.Profile.Steps + c.Budget.Steps
}

// Resolve implements explain.Prober.
func (p *prober) Resolve(component *view.PendingJob, partition int) explain.Resolved {
	c := p.cycle
	r, _ := c.FindReservation(component.Job, partition)
	q := c.Finder.NewQuery(fit.Target{Class: component.Class, Partition: partition, Reservation: r, UsesSparePools: c.View.MayUseSparePools(component.Job, partition)})
	resolved := explain.Resolved{Need: q.Need, MinNodes: q.MinNodes, Nodes: q.Nodes.List, Pooled: q.PooledNodes()}
	if s, ok := c.Finder.OnIdleNodes(q); ok {
		resolved.Usage = accounting.AllocationInUse(new(c.Finder.Amounts(q, &s)))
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
	before = min(before, c.Profile.Horizon())
	best := explain.Start{At: view.Never}
	for _, name := range r.Partitions {
		partition := int16(c.View.PartitionIndex(name))
		if at := earliestFree(c, c.CandidateFor(&variant, partition), before, p.maxSteps); at < best.At {
			best = explain.Start{At: at}
		}
		if p.claims == nil || best.At <= c.Now {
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
func earliestFree(c *cycle.State, j *cycle.Candidate, before job.Time, maxSteps int) job.Time {
	variant, cp := j.Pending, j.Classes[0]
	if len(c.CheckRules(variant, cp)) > 0 || c.Limits.CheckMinimum(variant, cp).IsSet() {
		return view.Never
	}
	r, unavailable := c.FindReservation(variant.Job, int(cp.Index))
	if unavailable.IsSet() || c.Guarantees.CheckBorrowing(j).IsSet() {
		return view.Never
	}
	q := c.QueryFor(cp, r, c.WaitsForSwitches(variant.Job))
	if c.Finder.Infeasible(q) != nil {
		return view.Never
	}
	s, ok := c.Finder.At(q, c.Now)
	if !ok && before > c.Now+1 {
		s, ok = c.Finder.Earliest(q, profile.Window{Before: before, MaxSteps: maxSteps})
	}
	if !ok || s.Start >= before || c.Timetable.CheckOpenEnded(q, &s).IsSet() {
		return view.Never
	}
	if c.Guarantees.Check(j, []*fit.Query{q}, []fit.Slot{s}).IsSet() {
		return view.Never
	}
	if t := c.Limits.Tracker; t != nil && t.CheckStarts([]limits.Run{c.RunOf(variant.Job, q, &s)}).Refused() {
		return view.Never
	}
	return s.Start
}
