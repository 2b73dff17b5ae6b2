package replace

import (
	"slices"

	"muster/job"
	"muster/partition"
	"muster/sched/view"
)

// clearTimeout is how long a recovery waits for the jobs on a pool node to end, in addition to its own
// deadline and their grace time.
const clearTimeout = 5 * view.Minute

// Preemption terminates a job on a pool node for a recovery.
type Preemption struct {
	Victim, For job.ID
	Attempt     uint32 // of the victim
	Requeue     bool
	Grace       uint32 // seconds
}

// clearOption returns the option of preempting the jobs on a pool node for j, and whether that is
// possible.
func (c *chooser) clearOption(j *job.Job, o option) (option, bool) {
	o.source = clearingPoolNode
	var longestGrace uint32
	allocs := c.view.Nodes[o.node].Allocs
	for i := range allocs {
		a := &allocs[i]
		if isLeaving(a) {
			if a.Record.Cancel != nil {
				longestGrace = max(longestGrace, a.Record.Cancel.Grace)
			}
			continue
		}
		p, ok := c.preemptionOf(a, j)
		if !ok {
			return o, false
		}
		longestGrace = max(longestGrace, p.Grace)
		o.source = lentPoolNode
		o.lostCPUs += a.Record.Alloc.CPUs
	}
	isHeld := c.plan.Holders[c.node(o.node).ID] != 0
	waitEnd := j.Alloc.Recovery.Deadline + job.Time(longestGrace)*view.Second + clearTimeout
	return o, len(allocs) > 0 && !isHeld && c.now < waitEnd
}

// preemptionOf returns how a job on a pool node is preempted for j, and whether it may be preempted
// now.
func (c *chooser) preemptionOf(a *view.NodeAlloc, j *job.Job) (Preemption, bool) {
	victim := a.Record
	part := c.view.PartitionIndex(a.Partition)
	if !c.view.MayUseSparePools(victim, part) {
		return Preemption{}, false
	}
	p := Preemption{Victim: victim.ID, For: j.ID, Attempt: victim.Attempt}
	if victim.Request.HealthTest != nil {
		return p, true
	}
	mode, exempt, grace := view.PreemptionOf(c.view.Policy, c.view.Registry, victim, c.view.Partitions[part].Partition)
	p.Requeue = mode == partition.PreemptRequeue && victim.Request.IsRequeueable()
	p.Grace = grace
	return p, c.now >= victim.Times.Start+job.Time(exempt)*view.Second
}

// clear preempts the jobs on the pool node of a match, and keeps other jobs off it.
func (c *chooser) clear(j *job.Job, m *match) {
	m.vacancy.Hold(m.node)
	c.plan.Holders[c.node(m.node).ID] = j.ID
	allocs := c.view.Nodes[m.node].Allocs
	for i := range allocs {
		a := &allocs[i]
		isListed := slices.ContainsFunc(c.plan.Preempt, func(p Preemption) bool { return p.Victim == a.Job })
		if isLeaving(a) || isListed {
			continue
		}
		if p, ok := c.preemptionOf(a, j); ok {
			c.plan.Preempt = append(c.plan.Preempt, p)
		}
	}
}
