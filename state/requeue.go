package state

import (
	"fmt"

	"muster/job"
)

func (c *Requeue) apply(m *Machine) Result {
	res := Result{}
	for _, t := range c.Targets {
		if j := m.work.Job(t.Job); j != nil && j.Het.Leader != 0 && j.Het.Leader != j.ID {
			// Components must restart together (Slurm's ESLURM_NOT_HET_JOB_LEADER).
			res.Skipped = append(res.Skipped, Skip{Job: t.Job, Code: WrongState, Text: fmt.Sprintf("job %d is a component of job %d, which is requeued as a whole", t.Job, j.Het.Leader)})
			continue
		}
		m.each(&res, t, func(r *jobRow) *Skip { return m.requeueOne(r, c) })
	}
	return res.summed()
}

func (m *Machine) requeueOne(r *jobRow, c *Requeue) *Skip {
	flags := job.Requeued
	switch {
	case c.Special:
		flags = job.SpecialExit
	case c.Hold.Is():
		flags = job.RequeueHold
	}
	switch {
	case r.Request.Interactive:
		return skip(r, NoBatch, "has no batch script")
	case !r.Request.Requeue:
		return skip(r, NotRequeueable, "may not be requeued")
	case r.State == job.Pending && flags == job.Requeued:
		return skip(r, WrongState, "is waiting already")
	case r.State == job.Pending:
		m.holdRequeued(r, c)
	case r.Array.Waiting != nil:
		return skip(r, WrongState, "is a part of an array that never ran")
	case r.State.Active():
		if r.Cancel != nil && r.Cancel.Flags&requeueFlags == 0 {
			return skip(r, WrongState, "is being ended")
		}
		r.Cancel = &job.Cancel{By: m.by.UID, At: m.work.now, To: job.Cancelled, Flags: flags}
		notBefore(r, c.Begin)
		m.putWish(r)
	case !r.Terminal():
		r.Flags = r.Flags&^requeueFlags | flags
		notBefore(r, c.Begin)
		m.put(r)
	default:
		r.Flags |= flags
		notBefore(r, c.Begin)
		m.backToQueue(r)
	}
	return nil
}

// deferBegin raises the job's begin time to begin if that is later.
func notBefore(r *jobRow, begin job.Time) {
	if begin > r.Request.Timing.Begin {
		req := *r.Request
		req.Timing.Begin = begin
		r.Request = &req
	}
}

// holdRequeued handles a requeue with hold of a job that is already pending.
func (m *Machine) holdRequeued(r *jobRow, c *Requeue) {
	r.Held = job.HeldByUser
	r.Priority = 0
	r.Detail = "job requeued in held state"
	if c.Special {
		r.Flags |= job.SpecialExit
	}
	m.putWaiting(r)
}
