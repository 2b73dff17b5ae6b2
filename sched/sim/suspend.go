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

// endEventFor returns when a running attempt will end, assuming no further suspension. It returns
// false if the attempt never ends.
func (s *simulation) endEventFor(j *job.Job) (endEvent, bool) {
	run, ends := s.runTime(j)
	if !ends {
		return endEvent{}, false
	}
	run = max(0, run-s.progress[j.ID])
	e := endEvent{at: j.Times.Start + run + j.Times.TotalSuspended(), job: j.ID, attempt: j.Attempt}
	if end := j.Times.LimitEnd; end != 0 && end < e.at {
		e.at = end
		e.timeout = true
	}
	return e, true
}

// isPostponed reports whether suspension has made e stale. A new event is scheduled when the job
// resumes.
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
