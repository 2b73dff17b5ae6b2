package limits

import (
	"muster/accounting"
	"muster/job"
)

// counters are a subject's limits in a form that can be checked with a few comparisons against the
// Tracker's running totals. The reason for a failure always comes from package accounting, which
// is authoritative.
type counters struct {
	exact bool // the counters cover all limits; none is on resource-minutes
	wall  accounting.Bound
	list  []counter
}

// counter holds the limits on one bucket. CPU and node limits have their own fields because every
// job needs them.
type counter struct {
	bucket            int // see Cache.bucketIDs
	jobs, cpus, nodes accounting.Bound
	others            accounting.TRESList
}

// newCounter returns a counter for a job limit and TRES limits.
func newCounter(bucketID int, jobs accounting.Bound, amounts accounting.TRESList) counter {
	c := counter{bucket: bucketID, jobs: jobs}
	for _, a := range amounts {
		switch a.Name {
		case "cpu":
			c.cpus = accounting.AtMost(a.Count)
		case "node":
			c.nodes = accounting.AtMost(a.Count)
		default:
			c.others = append(c.others, a)
		}
	}
	return c
}

// withinWall reports whether a time limit satisfies a MaxWall bound. A limit of 0 is exempt.
func withinWall(wall accounting.Bound, limit job.Minutes) bool {
	n, bounded := wall.Get()
	if !bounded || limit == 0 {
		return true
	}
	return limit != job.Unlimited && uint64(limit) <= n
}

// allow reports whether a job with the given minimum usage passes all counters. Resources that it
// does not request are not checked.
func (c *counters) allow(l *Tracker, usage *accounting.InUse, limit job.Minutes) bool {
	if !withinWall(c.wall, limit) {
		return false
	}
	for i := range c.list {
		if x := &c.list[i]; !x.allows(l.usageAt(x.bucket), usage) {
			return false
		}
	}
	return true
}

// allows reports whether a job with the given minimum usage fits on top of held.
func (x *counter) allows(held, usage *accounting.InUse) bool {
	tooManyCPUs := usage.CPUs > 0 && x.cpus.ExceededBy(held.CPUs+usage.CPUs)
	tooManyNodes := usage.Nodes > 0 && x.nodes.ExceededBy(held.Nodes+usage.Nodes)
	if x.jobs.ExceededBy(held.Jobs+1) || tooManyCPUs || tooManyNodes {
		return false
	}
	if len(usage.Others) == 0 && usage.MemoryMB == 0 && usage.Billing == 0 {
		return true
	}
	for _, a := range x.others {
		if want := usage.Get(a.Name); want > 0 && held.Get(a.Name)+want > a.Count {
			return false
		}
	}
	return true
}
