package sim

import (
	"muster/job"
	"muster/state"
)

// Pause is a stretch of time in which a job stood still.
type Pause struct{ From, To job.Time }

// Suspended is how long the attempt stood still, in milliseconds.
func (s *Span) Suspended() (sum job.Time) {
	for _, x := range s.Pauses {
		sum += x.To - x.From
	}
	return sum
}

// takePauses are those of an attempt that ends now.
func (p *play) takePauses(id job.ID) []Pause {
	p.endPause(id)
	list := p.pauses[id]
	delete(p.pauses, id)
	return list
}

// endPause ends the pause that a job is in, if any.
func (p *play) endPause(id job.ID) {
	if list := p.pauses[id]; len(list) > 0 {
		list[len(list)-1].To = min(list[len(list)-1].To, p.now)
	}
}

// endingOf is when an attempt that runs will end if nobody suspends it (again); false if it
// never does.
func (p *play) endingOf(j *job.Job) (ending, bool) {
	run, ends := p.runOf(j)
	if !ends {
		return ending{}, false
	}
	e := ending{at: j.Times.Start + run + j.Times.Suspended(), job: j.ID, attempt: j.Attempt}
	if end := j.Times.LimitEnd; end != 0 && end < e.at {
		e.at = end
		e.timeout = true
	}
	return e, true
}

// later tells whether a job that was suspended ends later than it was to. Its end was
// reckoned anew when it went on.
func (p *play) later(j *job.Job, e ending) bool {
	if j.State == job.Suspended {
		return true
	}
	due, ends := p.endingOf(j)
	return j.State.Active() && ends && due.at > e.at
}

// suspended follows jobs that the planner suspends for others, or lets go on.
func (p *play) suspended(c *state.Suspend, r *state.Result) {
	if !c.Resume {
		p.parked += len(r.Jobs)
		for _, id := range r.Jobs {
			p.pauses[id] = append(p.pauses[id], Pause{p.now, never})
		}
		return
	}
	for _, id := range r.Jobs {
		p.parked--
		p.endPause(id)
		if e, ends := p.endingOf(p.machine.Present().Job(id)); ends {
			p.ends.Push(e)
		}
	}
}
