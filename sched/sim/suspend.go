package sim

import (
	"muster/job"
	"muster/state"
)

// Pause is an interval during which a job was suspended.
type Pause struct{ From, To job.Time }

// Suspended returns the total time that the attempt was suspended, in milliseconds.
func (s *Span) Suspended() (sum job.Time) {
	for _, x := range s.Pauses {
		sum += x.To - x.From
	}
	return sum
}

// takePauses removes and returns the pauses of an attempt that ends now.
func (s *simulation) takePauses(id job.ID) []Pause {
	s.endPause(id)
	list := s.pauses[id]
	delete(s.pauses, id)
	return list
}

// endPause closes the job's open pause, if it has one.
func (s *simulation) endPause(id job.ID) {
	if list := s.pauses[id]; len(list) > 0 {
		list[len(list)-1].To = min(list[len(list)-1].To, s.now)
	}
}

// endEventFor returns when a running attempt will end, assuming no further suspension or resize. It
// returns false if the attempt never ends.
func (s *simulation) endEventFor(j *job.Job) (endEvent, bool) {
	if at, isElastic := s.findElastic(j.ID); isElastic {
		return s.endEventSince(j, s.elastic[at].since, s.elastic[at].suspended)
	}
	return s.endEventSince(j, j.Times.Start, 0)
}

// endEventSince is endEventFor, given the start of the job's current span and its suspension before that.
func (s *simulation) endEventSince(j *job.Job, since, suspended job.Time) (endEvent, bool) {
	run, ends := s.runTime(j)
	if !ends {
		return endEvent{}, false
	}
	nodes, nominal := s.speed(j)
	run = s.restartCost(j.ID) + max(0, run-s.progress[j.ID])*nominal/nodes
	e := endEvent{at: since + run + j.Times.TotalSuspended() - suspended, job: j.ID, attempt: j.Attempt.Number}
	if end := j.Times.LimitEnd; end != 0 && end < e.at {
		e.at = end
		e.timeout = true
	}
	return e, true
}

// isPostponed reports whether suspension or a resize has made e stale. A new event is scheduled when
// the job resumes or resizes.
func (s *simulation) isPostponed(j *job.Job, e endEvent) bool {
	if j.State == job.Suspended {
		return true
	}
	due, ends := s.endEventFor(j)
	return j.State.IsActive() && ends && due.at > e.at
}

// onSuspend tracks the jobs that the scheduler suspended or resumed.
func (s *simulation) onSuspend(c *state.Suspend, r *state.Result) {
	if !c.Resume {
		s.suspendedJobs += len(r.Jobs)
		for _, id := range r.Jobs {
			s.pauses[id] = append(s.pauses[id], Pause{s.now, never})
		}
		return
	}
	for _, id := range r.Jobs {
		s.suspendedJobs--
		s.endPause(id)
		if e, ends := s.endEventFor(s.machine.Current().Job(id)); ends {
			s.ends.Push(e)
		}
	}
}
