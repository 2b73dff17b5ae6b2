package state

import "muster/job"

// apply suspends or resumes the targeted jobs. A suspended job keeps its memory and GRES, and also
// its cores unless it is preempted. Suspended time does not count toward the time limit.
func (c *Suspend) apply(m *Machine) Result {
	res := Result{}
	for _, t := range c.Targets {
		m.forEachTarget(&res, t, func(r *jobRow) *Skip { return m.suspendJob(r, c.Resume, c.Displaced) })
	}
	return res.summarize()
}

func (m *Machine) suspendJob(r *jobRow, resume, preempt bool) *Skip {
	now := m.work.now
	t := &r.Times
	resumesPreempted := preempt && resume && r.State == job.Suspended
	switch {
	case preempt && r.Cancel != nil:
		return newSkip(r, AlreadyDone, "is being ended")
	case resumesPreempted && (!r.isPreemptSuspended() || r.Alloc.Halted):
		return newSkip(r, WrongState, "is suspended by somebody")
	case resume && r.State == job.Suspended:
		if r.isPreemptSuspended() {
			if reason := m.checkResume(r); reason != "" {
				m.setAdminSuspended(r, false)
				return newSkip(r, NoLongerFits, "is suspended for another job, which has its cores: %s", reason)
			}
			r.setPreemptSuspended(false)
		}
		r.State = job.Running
		if t.LimitEnd != 0 {
			t.LimitEnd += now - t.Suspend
			r.capAtReservationEnd()
		}
		t.Suspend = now
	case !resume && r.State == job.Running:
		r.State = job.Suspended
		t.PreSusp += now - max(t.Suspend, t.Start)
		t.Suspend = now
		if preempt {
			r.setPreemptSuspended(true)
		}
	case !resume && r.State == job.Suspended:
		m.setAdminSuspended(r, !preempt && r.isPreemptSuspended() || r.Alloc.Halted)
		return nil
	case r.State == job.Pending:
		return newSkip(r, WrongState, "is waiting")
	case r.State.Ended():
		return newSkip(r, AlreadyDone, "has already ended")
	default:
		return newSkip(r, WrongState, "is %s", r.State)
	}
	m.put(r)
	return nil
}
