package sched

import (
	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
)

// openTo tells whether a partition lets in whoever asks for what a class does.
func openTo(p *partition.Partition, cl *Class) bool { return !p.RestrictsAccess() && takes(p, cl) }

// takes tells whether a partition starts jobs of a class for those whom it admits.
func takes(p *partition.Partition, cl *Class) bool {
	if cl.Bad != "" || cl.Request.Placement.Segment > 0 || p.StateReason() != job.ReasonNone {
		return false
	}
	no, _ := p.CheckLimits(cl.Request, partition.WaivedLimits{})
	return no == job.ReasonNone
}

// letsIn tells whether it is sure that no rule of its partition holds the job of an entry. The record is looked at
// of each payer's first job only, unless groups count: a job has those that its user had at submission.
func (c *cycle) letsIn(w *PendingJob, e *entry) bool {
	if !e.lane.guarded {
		return e.lane.open
	}
	if c.admitted == nil {
		c.admitted = make([]bitset.Set, len(c.view.Partitions))
	}
	if c.admitted[e.in].Has(int(e.payer)) {
		return true
	}
	p, who := &c.view.Partitions[e.in], c.view.askerOf(w.Job)
	no, _ := p.CheckAccess(&who)
	if no == job.ReasonNone && e.payer != 0 && who.UID != 0 && len(p.AllowGroups) == 0 && !p.DisableRoot {
		c.admitted[e.in].Add(int(e.payer))
	}
	return no == job.ReasonNone
}
