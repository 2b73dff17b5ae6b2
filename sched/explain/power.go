package explain

import (
	"muster/internal/english"
	"muster/job"
	"muster/sched/view"
)

// latestEnd returns when the job would reach its time limit if it started now and had to wait for
// its slowest node to boot.
func (d *demand) latestEnd(c *Cycle) job.Time {
	ready := c.Now
	for _, i := range d.nodes {
		if n := &c.View.Nodes[i]; !n.Host.Node.IsPoweringDown() {
			ready = max(ready, n.ReadyAt(c.Now))
		}
	}
	return view.EndOf(ready, d.limit)
}

// describePower names the job's planned nodes that must first finish powering down, or must boot.
func describePower(c *Cycle, d *demand) []job.PendingReason {
	if d.slot == nil || !hasReason(c.Reasons, job.ReasonResources, job.ReasonPriority) {
		return nil
	}
	var stopping, off []int
	for _, share := range d.slot.Nodes {
		n := &c.View.Nodes[share.Candidate]
		if n.Host.Node.IsPoweringDown() {
			stopping = append(stopping, share.Candidate)
		} else if n.Host.Node.IsOff() {
			off = append(off, share.Candidate)
		}
	}
	var reasons []job.PendingReason
	if len(stopping) > 0 {
		reasons = append(reasons, job.ReasonResources.Withf("%s %s powering down, and cannot be powered up before the suspend timeout ends",
			c.View.FormatNodes(stopping), english.Choose(len(stopping), "is", "are")))
	}
	if len(off) > 0 {
		reasons = append(reasons, job.ReasonResources.Withf("%s will be powered up for its planned start", c.View.FormatNodes(off)))
	}
	return reasons
}
