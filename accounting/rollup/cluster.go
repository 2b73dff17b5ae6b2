package rollup

import (
	"slices"

	"muster/accounting"
	"muster/job"
)

// ClusterTotals holds the cluster's capacity and its use over one or more hours, in
// resource-seconds.
type ClusterTotals struct {
	Reported  accounting.TRESList `wire:"1"` // capacity of all registered nodes
	Allocated accounting.TRESList `wire:"2"`
	Down      accounting.TRESList `wire:"3"`   // nodes down or drained
	Maint     accounting.TRESList `wire:"4"`   // reservations with the MAINT flag, and powered-down nodes
	Pending   accounting.TRESList `wire:"5"`   // CPUs requested by eligible pending jobs
	Spare     accounting.TRESList `wire:"116"` // nodes in spare pools while they have no jobs

	// The parts of Down and Maint that also count in an earlier field; see accounting.Overlap.
	DownOverlap  accounting.TRESList `wire:"6,since=2"`
	MaintOverlap accounting.TRESList `wire:"7,since=2"`

	GPUs []accounting.GPUTime `wire:"8,since=2"` // the leader's samples
}

func (c *ClusterTotals) lists() []*accounting.TRESList {
	return []*accounting.TRESList{&c.Reported, &c.Allocated, &c.Down, &c.Maint, &c.Pending, &c.Spare, &c.DownOverlap, &c.MaintOverlap}
}

// resources returns the names of the TRES that the cluster had or jobs held.
func (c *ClusterTotals) resources() (names []string) {
	for _, a := range slices.Concat(c.Reported, c.Allocated) {
		names = append(names, a.Name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Add adds o to the totals.
func (c *ClusterTotals) Add(o *ClusterTotals) {
	dst := c.lists()
	src := o.lists()
	for i := range dst {
		addAll(dst[i], *src[i], 1)
	}
	c.GPUs = accounting.SumGPUTimes(append(c.GPUs, o.GPUs...))
}

// negated returns totals that cancel these when added. They must come from jobs.
func (c *ClusterTotals) negated() *ClusterTotals {
	out := &ClusterTotals{}
	to := out.lists()
	for i, l := range c.lists() {
		*to[i] = negateTRES(*l)
	}
	return out
}

// Utilization breaks down the capacity of one resource, in resource-seconds. Work on draining
// nodes counts as Allocated. Idle and Planned make up the remainder.
type Utilization struct {
	Allocated, Down, PlannedDown, Idle, Planned, Reported uint64
	Overcommitted                                         uint64 // pending demand in excess of the idle capacity
	Spare                                                 uint64 // the part of Idle and Planned that spare pools held
}

// Utilization breaks down one hour (sreport(1), cluster Utilization). The parts add up to
// Reported. Cluster version 1 has recorded no overlaps, so each part is also limited to what the earlier ones leave.
func (c *ClusterTotals) Utilization(resource string) Utilization {
	get := func(l accounting.TRESList) uint64 {
		n, _ := l.Get(resource)
		return n
	}
	p := Utilization{Reported: get(c.Reported), Allocated: get(c.Allocated)}
	left := p.Reported - min(p.Reported, p.Allocated)
	p.Down = min(left, get(c.Down)-min(get(c.Down), get(c.DownOverlap)))
	left -= p.Down
	p.PlannedDown = min(left, get(c.Maint)-min(get(c.Maint), get(c.MaintOverlap)))
	left -= p.PlannedDown
	p.Spare = min(left, get(c.Spare))
	p.Planned = min(left, get(c.Pending))
	p.Overcommitted = get(c.Pending) - p.Planned
	p.Idle = left - p.Planned
	p.Reported = max(p.Reported, p.Allocated)
	return p
}

// Add returns the field-wise sum of p and o.
func (p Utilization) Add(o Utilization) Utilization {
	return Utilization{
		Allocated:     p.Allocated + o.Allocated,
		Down:          p.Down + o.Down,
		PlannedDown:   p.PlannedDown + o.PlannedDown,
		Idle:          p.Idle + o.Idle,
		Planned:       p.Planned + o.Planned,
		Reported:      p.Reported + o.Reported,
		Overcommitted: p.Overcommitted + o.Overcommitted,
		Spare:         p.Spare + o.Spare,
	}
}

// addEvent adds the given number of seconds of an event, all within one hour.
func (c *ClusterTotals) addEvent(e *accounting.Event, seconds uint64) {
	switch {
	case e.Kind == accounting.GPUsSampled:
		for _, t := range e.GPUs {
			t.MS = scale(t.MS, seconds, uint64(e.To.Unix()-e.From.Unix()))
			c.GPUs = append(c.GPUs, t)
		}
		c.GPUs = accounting.SumGPUTimes(c.GPUs)
	case e.Kind == accounting.Overlap && e.Maint:
		addAll(&c.MaintOverlap, e.TRES, signed(seconds, e.IsReversed))
	case e.Kind == accounting.Overlap:
		addAll(&c.DownOverlap, e.TRES, signed(seconds, e.IsReversed))
	case e.Kind == accounting.Reserved && e.Maint:
		addAll(&c.Maint, e.TRES, seconds)
	case e.Kind == accounting.Reserved || e.Kind.IsOutage():
	case e.Kind == accounting.NodePoweredDown:
		addAll(&c.Reported, e.TRES, seconds)
		addAll(&c.Maint, e.TRES, seconds)
	default:
		addAll(&c.Reported, e.TRES, seconds)
		if e.Kind != accounting.NodeInService {
			addAll(&c.Down, e.TRES, seconds)
		}
		addAll(&c.Down, e.Blocked, seconds)
		if e.IdleSpare {
			addAll(&c.Spare, e.TRES, seconds)
		}
	}
}

// signed returns n, or a number that subtracts n when it is added.
func signed(n uint64, isNegative bool) uint64 {
	if isNegative {
		return -n
	}
	return n
}

// waitInterval returns the interval during which a job was eligible but not running, and the number of CPUs it was
// waiting for. The interval is empty if the job has ended without starting.
func waitInterval(j *job.Job, p *job.Period) (from, to int64, cpus uint64) {
	from = p.Eligible.Unix()
	switch {
	case p.Status.Is(job.Pending):
		return from, from + p.Waited, uint64(max(1, j.Request.Size.MinCPUs)) * uint64(j.TaskCount())
	case p.Start == 0:
		return 0, 0, 0
	}
	return from, from + p.Waited, uint64(p.Allocated.CPUs)
}
