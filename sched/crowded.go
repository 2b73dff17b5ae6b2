package sched

import "muster/job"

// On a small cluster most jobs that wait do so because too few cores are free. That is seen without a
// search, which would come to the same after as many looks.

// crowded tells that a job of the trial cannot start now because of the cores that are free. It is false
// if it takes a search to know. p is the promise that the job has, nil if none.
func (c *cycle) crowded(t *trial, task uint32, p *pin) bool {
	if t.rows != nil || t.shortest != 0 || t.need.MaxCoreSharers > 0 || c.view.preempts() || c.haveOwn() || p != nil && (p.isDue(c.now, task, t) || p.tasks != nil) {
		return false
	}
	if t.failed || t.after > c.now {
		return true
	}
	if t.resv != nil || len(t.musts)+len(t.class.Licenses.List) > 0 {
		return false
	}
	if p != nil {
		return c.crowdedBeside(t, p.trials[0])
	}
	if !c.tooFull(t, c.now) {
		return false
	}
	c.steps += len(t.nodes)
	t.failed = true
	return true
}

// crowdedBeside is crowded for a job that has a promise: it starts only where that disturbs no other one.
func (c *cycle) crowdedBeside(t, own *trial) bool {
	c.kept.careful = true
	full := (t.keptFailed || c.tooFull(t, c.now)) && (own.part != t.part || c.tooFull(own, c.now))
	c.kept.careful = false
	if !full {
		return false
	}
	if !t.keptFailed {
		c.steps += len(t.nodes)
		t.keptFailed = true
	}
	if own.part == t.part {
		c.steps += len(own.nodes)
	}
	return true
}

// isDue tells whether a promise is for now, and for a task in the partition of a trial.
func (p *pin) isDue(now job.Time, task uint32, t *trial) bool {
	return p.start <= now && p.task == task && p.trials[0].part == t.part
}

// vacancies are the nodes of a part of a partition that have cores free now. All classes ask for them, and they
// change only with a start.
type vacancies struct {
	of    *where // a copy of which, made for other nodes, has to work them out anew
	nodes []int
	cpus  int    // that these have free
	asOf  uint64 // see lineStore.changesNow
}

// vacanciesOf works them out if need be, in the picture that the search goes by.
func (f *finder) vacanciesOf(w *where) *vacancies {
	v := &w.vacant[0]
	if f.careful() {
		v = &w.vacant[1]
	}
	if v.of != w {
		*v = vacancies{of: w}
	}
	if v.asOf == f.store.changesNow {
		return v
	}
	v.nodes, v.cpus, v.asOf = v.nodes[:0], 0, f.store.changesNow
	for _, i := range w.nodes {
		if cores := int(f.line(i).free[0]); cores > 0 {
			v.nodes, v.cpus = append(v.nodes, i), v.cpus+cores*f.view.Nodes[i].Host.Threads
		}
	}
	return v
}

// freeCPUsWanted is how many CPUs must be free for all tasks of a job; 0 if that is not known, as of jobs that may
// have cores besides those that are free.
func (f *finder) freeCPUsWanted(t *trial) int {
	if n := t.need; !n.Overcommit && !f.joining && !f.poolOf(t).hasParts() {
		return n.Tasks * n.CPUsPerTask
	}
	return 0
}

// tooFull tells whether the nodes of a trial have too few cores free at a time. It is there because most places that
// are looked at are full.
func (f *finder) tooFull(t *trial, at job.Time) bool {
	if at > f.now {
		return f.tooFullUntil(t, at, at)
	}
	wanted := f.freeCPUsWanted(t)
	return wanted > 0 && f.vacanciesOf(t.where).cpus < wanted
}

// tooFullUntil is tooFull for the whole of a stretch of time.
func (f *finder) tooFullUntil(t *trial, from, to job.Time) bool {
	missing, nodes := f.freeCPUsWanted(t), t.nodes
	if missing == 0 {
		return false
	}
	if from <= f.now {
		v := f.vacanciesOf(t.where)
		if nodes = v.nodes; v.cpus < missing {
			return true
		}
	}
	var last *segments
	cores := 0
	for _, i := range nodes {
		if l := f.line(i); l.segments != last {
			last, cores = l.segments, l.leastCores(from, to)
		}
		if missing -= cores * f.view.Nodes[i].Host.Threads; missing <= 0 {
			return false
		}
	}
	return true
}
