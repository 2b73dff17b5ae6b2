package limits

import (
	"muster/accounting"
	"muster/job"
)

// counters are all limits that the jobs of one payer have to pass. The ledger keeps what is
// held of each up with its starts. So whether a job passes is a
// few comparisons; why one does not is asked of accounting, which has the last word.
type counters struct {
	exact bool // there are no limits on resource-minutes, which are judged by accounting alone
	wall  accounting.Bound
	list  []counter
}

// counter is the limits on one count. Those on CPUs and nodes, which all jobs want, are by
// themselves.
type counter struct {
	count             int // see Compiled.counts
	jobs, cpus, nodes accounting.Bound
	others            accounting.Amounts
}

// newCounter is a counter of limits on numbers of jobs and on amounts.
func newCounter(count int, jobs accounting.Bound, amounts accounting.Amounts) counter {
	c := counter{count: count, jobs: jobs}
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

// mayLast tells whether a job may have a time limit under a bound on it; 0 is one that nothing bounds.
func mayLast(wall accounting.Bound, limit job.Minutes) bool {
	n, bounded := wall.Get()
	return !bounded || limit == 0 || uint64(limit) <= n && limit != job.Unlimited
}

// pass tells whether a job that wants so much passes all of them. What it does not want is
// not judged.
func (c *counters) pass(l *Tracker, least *accounting.InUse, limit job.Minutes) bool {
	if !mayLast(c.wall, limit) {
		return false
	}
	for i := range c.list {
		if x := &c.list[i]; !x.pass(l.heldOf(x.count), least) {
			return false
		}
	}
	return true
}

// pass is the same for one of them, of which so much is held.
func (x *counter) pass(held, least *accounting.InUse) bool {
	if x.jobs.Passed(held.Jobs+1) || least.CPUs > 0 && x.cpus.Passed(held.CPUs+least.CPUs) || least.Nodes > 0 && x.nodes.Passed(held.Nodes+least.Nodes) {
		return false
	}
	if len(least.Others) == 0 && least.MemoryMB == 0 && least.Billing == 0 {
		return true
	}
	for _, a := range x.others {
		if want := least.Get(a.Name); want > 0 && held.Get(a.Name)+want > a.Count {
			return false
		}
	}
	return true
}
