package sched

import (
	"fmt"

	"muster/job"
)

// Keeping room for a job from the earliest moment on leaves nodes idle, and most jobs would soon have found room
// anyway. So in the balanced order a planned start has slack (Talby and Feitelson, IPPS 1999): room is kept from
// some time after the job became eligible. The job still starts as soon as it fits. Until then later jobs may take
// what it needs, and its promise hardly ever has to move for shorter ones.
//
// Slack is only between jobs of equal priority, and it ends when those that have passed the job hold several times
// what it asks for.
const (
	// leastSlack is the slack of a job that asks for a whole partition, mostSlack that of small jobs, in per cent
	// of their time limits.
	leastSlack, mostSlack = 112, 800
	// slackTurnaround is how long after becoming eligible a job can still end despite slack, in seconds.
	slackTurnaround = 82 * 3600
	// mostPassing is how many times a job's CPUs later jobs hold when its slack ends early.
	mostPassing = 3
)

// givesSlack tells whether planned starts have slack in a cluster: not where weights or preemption rank the jobs.
func (v *View) givesSlack() bool {
	if !v.balanced() || v.qosTiered() || v.preempts() {
		return false
	}
	p := &v.Policy.Priority
	return !p.Multifactor || p.Age|p.FairShare|p.JobSize|p.Partition|p.QOS|p.Assoc == 0 && len(p.TRES) == 0
}

// slackEnd is when the slack of a job ends at the latest; 0 if it has none. It is leastSlack divided by the
// square of its share of the partition's CPUs: the smaller a job, the more likely it finds room unaided.
func (f *finder) slackEnd(j *job.Job, t *trial) job.Time {
	r := j.Request
	if !f.view.givesSlack() || j.Times.Eligible == 0 || t.limit == job.Unlimited || t.resv != nil || t.shortest != 0 ||
		r.Timing.Deadline != 0 || len(r.Partitions) > 1 {
		return 0
	}
	const one = 1 << 10 // fixed point
	ratio := job.Time(min(100*one, f.partCPUs(f.view, t.part)*one/f.leastCPUs(t)))
	slack := t.length() * min(mostSlack, leastSlack*ratio*ratio/one/one) / 100
	return second(j.Times.Eligible + min(slack, slackTurnaround*1000-t.length()))
}

// hasSlack tells whether the promise of a job may be later than it has to be.
func (f *finder) hasSlack(j *job.Job, t *trial, p *Promise) bool {
	end := f.slackEnd(j, t)
	return f.now < end && end <= p.Start
}

// leastCPUs is about how many CPUs a job of a trial will hold, at least 1.
func (f *finder) leastCPUs(t *trial) uint64 {
	cpus := max(1, uint64(t.class.Request.Size.MinCPUs))
	if t.need.WholeNodes && len(t.nodes) > 0 {
		cpus = max(cpus, uint64(t.least)*uint64(f.view.Nodes[t.nodes[0]].Host.Size.CPUs))
	}
	return cpus
}

// isPassedEnough tells whether jobs that came after one hold so much of its nodes that its slack is over.
func (f *finder) isPassedEnough(j *job.Job, t *trial) bool {
	left := mostPassing * int(f.leastCPUs(t))
	for word := t.low; word <= t.high; word++ {
		for _, x := range f.runningOn(word) {
			if x.job > j.ID {
				left -= x.on(t.bits[word])
			}
		}
		if left <= 0 {
			return true
		}
	}
	return false
}

// planWithSlack is planOne with the slack that is left to a job.
func (c *cycle) planWithSlack(w *waiter, first bool) (spot, bool) {
	end := c.slackEnd(w.job, w.trial)
	if end <= c.now || !first {
		return c.planOne(w, first)
	}
	if c.balancing.looking.outranks || c.isPassedEnough(w.job, w.trial) {
		w.urgent = true
		return c.planOne(w, true)
	}
	s, ok := c.roomAfterSlack(w, end)
	if !ok {
		return c.planOne(w, true)
	}
	s, _ = c.orOnAnySwitches(w, end, s, true)
	if !c.budget.SkipReasons {
		c.balancing.skipped, c.balancing.slack = append(c.balancing.skipped, *w), append(c.balancing.slack, taking{job: w.job.ID, spot: s})
	}
	return s, true
}

// roomAfterSlack is the soonest room from the end of a job's slack on, or what it was promised if that is no later.
func (c *cycle) roomAfterSlack(w *waiter, end job.Time) (spot, bool) {
	p := w.pin
	switch {
	case p == nil:
		return c.notBefore(w.trial, end, 0)
	case p.task != w.task || p.start < end: // its slack was over before
		return spot{}, false
	case !c.free(p.trials[0], &p.kept[0]):
		c.promises.find(w.job.ID).cause = c.blame(p.trials[0], p.start)
		return c.notBefore(w.trial, end, 0)
	case p.start > end && c.betters(w.job.ID):
		if s, ok := c.carefully(func() (spot, bool) { return c.notBefore(w.trial, end, p.start) }); ok {
			return s, true
		}
	}
	return p.kept[0], true
}

// slackReason tells a job whose planned start has slack that it may start sooner.
func (x *explainer) slackReason(v *Diagnosis) []PendingReason {
	list := x.balancing.slack
	if len(list) == 0 || list[len(list)-1].job != v.Job || x.base == 0 || x.base >= v.Planned {
		return nil
	}
	return []PendingReason{{job.ReasonPriority, fmt.Sprintf("in the balanced order, later jobs may overtake it until its planned start; if none does, it starts within %s",
		count(int((x.base-x.now+59_999)/60_000), "minute"))}}
}

// forgetSlack undoes what planWithSlack has just noted for a job, if anything: it does not get that room.
func (b *balancing) forgetSlack(id job.ID) {
	if n := len(b.slack); n > 0 && b.slack[n-1].job == id {
		b.slack, b.skipped = b.slack[:n-1], b.skipped[:len(b.skipped)-1]
	}
}
