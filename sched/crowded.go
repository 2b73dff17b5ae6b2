package sched

import "muster/job"

// On a small cluster most jobs that wait do so because too few cores are free. That is seen without a
// search, which would come to the same after as many looks.

// crowded tells that a job of the trial cannot start now because of the cores that are free. It is false
// if it takes a search to know. p is the promise that the job has, nil if none.
func (c *cycle) crowded(t *trial, task uint32, p *pin) bool {
	if t.rows != nil || t.shortest != 0 || t.need.Others > 0 || c.view.preempts() || c.haveOwn() || p != nil && (p.isDue(c.now, task, t) || p.tasks != nil) {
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
