package state

import "muster/job"

// apply suspends or resumes the targeted jobs. A suspended job keeps its memory and GRES, and also
// its cores unless it is preempted. Suspended time does not count toward the time limit.
func (c *Suspend) apply(m *Machine) Result {
	res := Result{}
	for _, t := range c.Targets {
		m.each(&res, t, func(r *jobRow) *Skip { return m.suspendOne(r, c.Resume, c.Displaced) })
	}
	return res.summed()
}

func (m *Machine) suspendOne(r *jobRow, resume, displaced bool) *Skip {
	now := m.work.now
	t := &r.Times
	resumesPreempted := displaced && resume && r.State == job.Suspended
	switch {
	case displaced && r.Cancel != nil:
		return skip(r, AlreadyDone, "is being ended")
	case resumesPreempted && (!r.parked() || r.Alloc.Halted):
		return skip(r, WrongState, "is suspended by somebody")
	case resume && r.State == job.Suspended:
		if r.parked() {
			if why := m.mayGoOn(r); why != "" {
				m.halt(r, false)
				return skip(r, NoLongerFits, "is suspended for another job, which has its cores: %s", why)
			}
			r.park(false)
		}
		r.State = job.Running
		if t.LimitEnd != 0 {
			t.LimitEnd += now - t.Suspend
			r.endWithReservation()
		}
		t.Suspend = now
	case !resume && r.State == job.Running:
		r.State = job.Suspended
		t.PreSusp += now - max(t.Suspend, t.Start)
		t.Suspend = now
		if displaced {
			r.park(true)
		}
	case !resume && r.State == job.Suspended:
		m.halt(r, !displaced && r.parked() || r.Alloc.Halted)
		return nil
	case r.State == job.Pending:
		return skip(r, WrongState, "is waiting")
	case r.State.Ended():
		return skip(r, AlreadyDone, "has already ended")
	default:
		return skip(r, WrongState, "is %s", r.State)
	}
	m.put(r)
	return nil
}
