package sched

import (
	"slices"

	"muster/job"
	"muster/sched/limits"
)

// No room is kept for a job at a time at which the planned starts ahead of it fill one of its limits. It then has no
// planned start, as if these ran already, and nor have the jobs of its payer behind it in that partition.

// plannedLimits is what a cycle knows of that.
type plannedLimits struct {
	starts limits.Reservations
	full   map[payerPart]bool
}

// payerPart are the jobs of a payer in a partition, by its place in the view.
type payerPart struct {
	payer limits.Subject
	part  int
}

// limitIsPlannedFull tells whether the job that is looked at, or one of its payer before, was refused a planned start.
func (c *cycle) limitIsPlannedFull() bool {
	if c.plannedLimits.full == nil {
		return false
	}
	e := c.balancing.looking
	return e.state == nil && c.plannedLimits.full[payerPart{*c.view.Pending[e.at].known().Subject, e.part()}]
}

// planWithinLimits counts a planned start of the job that is looked at against its limits, or is false if they are
// full then. One of several partitions is left out: it may yet give this start up for another.
func (c *cycle) planWithinLimits(s *spot) bool {
	e := c.balancing.looking
	if c.ledger == nil || !c.ledger.Rules.Limits || e.state != nil {
		return true
	}
	k := c.view.Pending[e.at].known()
	if c.plannedLimits.starts.Add(c.ledger, k.Subject, c.view.Partitions[e.in].Name, limits.Reservation{Usage: &k.Least, Start: s.start, End: s.end}) {
		return true
	}
	put(&c.plannedLimits.full, payerPart{*k.Subject, e.part()}, true)
	c.waitsUnderLimits(false, nil)
	return false
}

// tellPlannedFull says so in the verdict of the job that is looked at, and as the cause if it loses a promise.
func (c *cycle) tellPlannedFull(v *Diagnosis) {
	const text = "it has no planned start yet, because the planned starts ahead of it exhaust a limit of its association or QOS"
	if !c.budget.SkipReasons {
		v.Reasons = append(slices.Clip(v.Reasons), PendingReason{job.ReasonPriority, text})
	}
	if c.promises == nil {
		return
	}
	if old := c.promises.find(c.balancing.looking.id); old != nil {
		old.cause = text
	}
}
