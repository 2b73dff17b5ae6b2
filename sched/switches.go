package sched

import (
	"cmp"

	"muster/internal/bitset"
	"muster/job"
)

// A job with --switches is planned for the sooner of two starts: on as few switches as it wants, or on any once its
// wait for them is over.

// defaultSwitchWait is how long a job that names no time waits for its switches
// (slurm.conf(5), max_switch_wait), in seconds.
const defaultSwitchWait = 300

// switchWaitEnd is when a job stops waiting for its switches.
func switchWaitEnd(j *job.Job) job.Time {
	return j.Times.Eligible + cmp.Or(job.Time(j.Request.Placement.SwitchWait), defaultSwitchWait)*1000
}

// patient tells whether a job still waits for the switches that it wants.
func (f *finder) patient(j *job.Job) bool {
	if j.Request.Placement.Switches == 0 {
		return false
	}
	over := switchWaitEnd(j)
	f.wakeAt(over)
	return f.now < over
}

// hasTooManySwitches tells whether a job of a trial may have the nodes of a promise only after its wait.
func (f *finder) hasTooManySwitches(t *trial, p *Promise) bool {
	if !t.patient || t.network == nil {
		return false
	}
	var leaves bitset.Set
	for _, n := range p.Nodes {
		if at, known := f.placeOf(n.Node); known {
			leaves.Add(t.network.leaf[at] + 1) // from -1 on
		}
	}
	return leaves.Len() > int(t.class.Request.Placement.Switches)
}

// orOnAnySwitches returns the spot that was found for a job, if any was, or an earlier one after its wait and not
// before from. As always, a job that can keep its promise disturbs no other.
func (c *cycle) orOnAnySwitches(w *waiter, from job.Time, found spot, ok bool) (spot, bool) {
	t := w.trial
	if !t.patient || t.network == nil {
		return found, ok
	}
	from, before := max(from, second(switchWaitEnd(w.job))), job.Time(0)
	if ok {
		before = found.start
	} else if w.pin != nil && w.pin.part != t.partAt {
		before = w.pin.start
	}
	if before != 0 && before <= from || ok && c.followsVictims(&found) {
		return found, ok
	}
	c.waitsForSwitches = false
	anywhere := c.trialOf(t.class, t.partAt, t.resv)
	c.waitsForSwitches = true
	search := func() (spot, bool) { return c.notBefore(anywhere, from, before) }
	var s spot
	var sooner bool
	if w.pin == nil || c.hasLostItsRoom(w.task, t, w.pin) {
		s, sooner = search()
	} else if !ok || c.wouldBetter(w.job.ID) {
		s, sooner = c.carefully(search)
	}
	if sooner {
		return s, true
	}
	return found, ok
}

// allOnSomeSwitches is allSoonest from now on, for components of which some may wait for their switches. Once the
// last of these waits is over any will do for all.
func (c *cycle) allOnSomeSwitches(w *PendingJob, trials []*trial, before job.Time) []spot {
	over := job.Time(0)
	for i, t := range trials {
		if t.patient && t.network != nil {
			over = max(over, second(switchWaitEnd(w.Parts[i].Job)))
		}
	}
	if over == 0 || before <= over {
		return c.allSoonest(trials, c.now, before)
	}
	if near := c.allSoonest(trials, c.now, over); near != nil {
		return near
	}
	anywhere := make([]*trial, len(trials))
	for i, t := range trials {
		anywhere[i] = c.trialOf(t.class, t.partAt, t.resv)
	}
	return c.allSoonest(anywhere, over, before)
}
