package schedule

import (
	"muster/job"
	"muster/sched"
	"muster/state"
)

// waits notes, plan by plan, what holds the jobs that wait, so that a start can say for how
// long each cause did. It is not replicated: what a new leader finds holding a job counts for
// all of its wait until then.
type waits struct {
	jobs map[job.ID]*waitNote
	said []sched.Diagnosis // by the last plan
}

type waitNote struct {
	job.Waits // up to since
	reason    job.Reason
	since     job.Time
}

// until is the note's causes up to a moment.
func (n *waitNote) until(now job.Time) job.Waits {
	sum := n.Waits
	sum.Add(n.reason, uint32(max(0, now.Unix()-n.since.Unix())))
	return sum
}

// note takes in what a complete plan says. One that was cut leaves the jobs that it did not
// come to as they were.
func (w *waits) note(plan *sched.Plan, snap *state.Snapshot, now job.Time) {
	standing := plan.Standing(w.said, snap.Waits)
	changed, gone := sched.Differences(w.said, standing)
	w.said = standing
	if w.jobs == nil || len(standing) == 0 { // a map does not shrink
		w.jobs = map[job.ID]*waitNote{}
	}
	for _, id := range gone {
		delete(w.jobs, id)
	}
	for _, v := range changed {
		n := w.jobs[v.Job]
		reason := v.Reasons[0].Reason
		if n == nil {
			j := snap.Job(v.Job)
			if j == nil {
				continue
			}
			n = &waitNote{reason: reason, since: j.Times.Eligible}
			n.Hold(reason)
			if n.since == 0 {
				n.since = now
			}
		}
		if n.reason != reason {
			n.Waits = n.until(now)
			n.reason = reason
			n.since = now
			n.Hold(reason)
		}
		w.jobs[v.Job] = n
	}
}

// tell puts into starts what held their jobs.
func (w *waits) tell(list []state.Command, now job.Time) {
	of := func(c *state.Start) {
		if n := w.jobs[c.Job]; n != nil {
			if sum := n.until(now); sum != (job.Waits{}) {
				c.Waits = &sum
			}
		}
	}
	for _, c := range list {
		switch c := c.(type) {
		case *state.Start:
			of(c)
		case *state.StartHet:
			for i := range c.Components {
				of(&c.Components[i])
			}
		}
	}
}
