package sched

import (
	"cmp"

	"muster/job"
	"muster/partition"
)

// A magnetic reservation draws jobs that may use it though they do not ask for it
// (scontrol(1), Flags=MAGNETIC): they start in it if it holds now and has room and time, and
// wait as if it were not there if not.

// magnets lists the trials of a job in the reservations that draw it, by the order
// of the view.
func (c *cycle) magnets(w *Waiting, part int) []*trial {
	if !c.magnetic || w.Job.Request.Reservation != "" || w.Job.Owner == nil {
		return nil
	}
	var out []*trial
	who := askerOf(w.Job)
	for _, r := range c.view.Reservations {
		if r.Has(partition.Magnetic) && r.Active(c.now) && r.MayUse(&who) {
			out = append(out, c.trialOf(w.Class, part, r))
		}
	}
	return out
}

// drawn starts a job, or one task of an array, in one of the reservations that draw
// it.
func (c *cycle) drawn(j *job.Job, task uint32, magnets []*trial, p *pin) bool {
	for _, t := range magnets {
		s, fits := c.roomInMagnet(task, t, p)
		if !fits || t.cutShort(&s) {
			continue
		}
		if _, ok := c.startAt(j, task, t, &s, p); ok {
			return true
		}
	}
	return false
}

// roomInMagnet finds room now in a reservation. A job that has a promise takes nothing of those behind it.
func (c *cycle) roomInMagnet(task uint32, t *trial, p *pin) (spot, bool) {
	s, fits := c.spotNow(task, t, nil)
	if !fits || p == nil {
		return s, fits
	}
	return c.carefully(func() (spot, bool) {
		s, ok := c.at(t, c.now, s.limit, false)
		if !ok && t.need.Others > 0 && !t.need.CoresNear {
			return c.besideOthers(t)
		}
		return s, ok
	})
}

// cutShort tells whether a spot has less time than a job asks for at least. One without a limit
// asks for no particular time.
func (t *trial) cutShort(s *spot) bool {
	least := cmp.Or(t.shortest, t.limit)
	return least != job.Unlimited && s.limit < least
}
