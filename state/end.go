package state

import (
	"muster/internal/faults"
	"muster/job"
)

// end ends jobs. Running ones are completing from now on: their nodes are told of the
// wish, and hold what the job has there until nothing of it is left.
func (m *Machine) end(c *End) Result {
	res := Result{}
	list := c.Targets
	if faults.On(faults.Unsorted) {
		list = unsorted(list)
	}
	for _, t := range list {
		m.each(&res, t, func(r *jobRow) *Skip { return m.endOne(r, c) })
	}
	return res.summed()
}

func (m *Machine) endOne(r *jobRow, c *End) *Skip {
	if !c.To.Ended() || c.To == job.Completed {
		return skip(r, Invalid, "cannot be made to end as %s", c.To)
	}
	if c.Attempt != nil && *c.Attempt != r.Attempt {
		return skip(r, Stale, "is at another attempt")
	}
	if c.To == job.Cancelled && c.Flags&requeueFlags == 0 && r.Request.Cron.Spec != "" {
		m.cancelCron(r)
		m.put(r)
		r = m.edit(r.ID)
	}
	switch {
	case r.Terminal():
		return skip(r, AlreadyDone, "has already ended")
	case r.State == job.Pending && c.Flags&requeueFlags != 0:
		return skip(r, WrongState, "is not running")
	case r.State == job.Pending && !r.State.CanBecome(c.To):
		return skip(r, WrongState, "is waiting and cannot end as %s", c.To)
	case r.State == job.Pending:
		if c.Detail != "" {
			r.Detail = c.Detail
		}
		m.endWaiting(r, c.To, c.Reason, true)
	case r.State.Active():
		m.wish(r, c)
	case r.Flags&requeueFlags != 0 && c.Flags&requeueFlags == 0:
		r.Flags &^= requeueFlags | job.LaunchFailed // it does not go back to the queue
		m.finish(r)
	default:
		return skip(r, AlreadyDone, "is already completing")
	}
	return nil
}

// wish sets the committed wish for the end of a running attempt. The first one
// stands, but a plain end takes a requeue off one that would be requeued, and may cut a grace time.
func (m *Machine) wish(r *jobRow, c *End) {
	cuts := c.EvenInGrace && r.InGrace()
	if old := r.Cancel; old != nil && !cuts && (old.Flags&requeueFlags == 0 || c.Flags&requeueFlags != 0) {
		return
	}
	r.Cancel = &job.Cancel{By: m.by.UID, At: m.work.now, To: c.To, Flags: c.Flags & requeueFlags, Reason: c.Reason, Grace: c.Grace}
	if c.Detail != "" {
		r.Detail = c.Detail
	}
	m.putWish(r)
}

// putWish puts a row that has a wish for its end. The attempt has ended with that, unless
// it is given time to go (Grace): it runs until that is over. While its nodes boot nothing
// of it is there, and nobody has to hear of it.
func (m *Machine) putWish(r *jobRow) {
	if r.Cancel.Grace > 0 && !r.Alloc.Booting {
		m.put(r)
		return
	}
	m.endAttempt(r, r.Cancel.To, r.Cancel.Reason, m.work.now)
	if r.Alloc.Booting {
		for at := range r.Alloc.Nodes {
			r.Alloc = releaseShare(r.Alloc, at)
		}
	}
	m.finish(r)
}
