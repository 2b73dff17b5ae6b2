package state

import (
	"fmt"
	"slices"
	"strings"

	"muster/job"
	"muster/partition"
)

// SetReservation creates, replaces or deletes a reservation.
type SetReservation struct {
	Delete bool                  `wire:"1"`
	Create bool                  `wire:"2"` // fail if the name is taken
	Value  partition.Reservation `wire:"3"`
	// HoldJobs, with Delete, removes the reservation from the requests of pending jobs and holds
	// those jobs, unless the reservation has the flag NO_HOLD_JOBS_AFTER_END.
	HoldJobs bool `wire:"4"`
}

// Kind implements Command.
func (*SetReservation) Kind() Kind { return KindSetReservation }

func (c *SetReservation) apply(m *Machine) Result {
	old := m.work.Reservation(c.Value.Name)
	found := old != nil
	switch {
	case c.Value.Name == "":
		return Result{Code: Invalid, Text: "reservation name is required"}
	case c.Create && found:
		return Result{Code: Exists, Text: fmt.Sprintf("reservation %s already exists", c.Value.Name)}
	case !c.Create && !found:
		return Result{Code: NoSuchReservation, Text: fmt.Sprintf("reservation %s does not exist", c.Value.Name)}
	}
	since := m.work.now
	if found {
		if !c.Delete && continuesInterval(old, &c.Value, m.work.now) {
			since = old.Since
		} else {
			m.recordReservationEvent(old)
		}
	}
	if c.Delete {
		m.deleteReservation(c.Value.Name)
	} else {
		v := c.Value
		v.Since = since
		m.putReservation(v)
	}
	switch {
	case c.Delete && c.HoldJobs:
		m.detachAndHoldJobs(&c.Value)
	case c.Delete && c.Value.HasFlag(partition.FlagNoHoldJobsAfterEnd):
		m.detachJobs(c.Value.Name)
	case !c.Delete && found:
		m.updateReservationEnd(&c.Value)
	}
	return Result{}
}

// capAtReservationEnd lowers the attempt's LimitEnd to the end of its reservation, if that is
// earlier.
func (r *jobRow) capAtReservationEnd() {
	if r.Alloc == nil || r.Alloc.ReservationEnd == 0 {
		return
	}
	if t := &r.Times; t.LimitEnd == 0 || t.LimitEnd > r.Alloc.ReservationEnd {
		t.LimitEnd = r.Alloc.ReservationEnd
	}
}

// updateReservationEnd applies a reservation's new end to the jobs running in it. Jobs that
// started in an occurrence that is already over are not changed.
func (m *Machine) updateReservationEnd(v *partition.Reservation) {
	now, until := m.work.now, v.End
	if !v.ConfinesJobs() {
		until = 0
	} else if v.Start > now { // the rest of the current occurrence was skipped
		until = now
	}
	var ids []job.ID
	for j := range m.work.AllocatedJobs() {
		a := j.Alloc
		inOccurrence := a.Reservation == v.Name && a.ReservationEnd > now
		if inOccurrence && a.ReservationEnd != until && j.State.IsActive() {
			ids = append(ids, j.ID)
		}
	}
	for _, id := range ids {
		r := m.edit(id)
		if r.Times.LimitEnd == r.Alloc.ReservationEnd { // otherwise the job's own limit expires first
			r.Times.LimitEnd = r.Times.Limit.EndAfter(r.limitStart())
		}
		alloc := *r.Alloc
		alloc.ReservationEnd = until
		r.Alloc = &alloc
		r.capAtReservationEnd()
		m.put(r)
	}
}

// detachAndHoldJobs removes a deleted reservation from the requests of pending jobs. A job that
// requested no other reservation is held, and may run anywhere once released (scontrol(1),
// NO_HOLD_JOBS_AFTER).
func (m *Machine) detachAndHoldJobs(v *partition.Reservation) {
	var ids []job.ID
	for j := range m.work.PendingJobs() {
		if names := j.Request.Reservation; names != "" && slices.Contains(strings.Split(names, ","), v.Name) {
			ids = append(ids, j.ID)
		}
	}
	for _, id := range ids {
		r := m.edit(id)
		req := *r.Request
		others := slices.DeleteFunc(strings.Split(req.Reservation, ","), func(name string) bool { return name == v.Name })
		req.Reservation = strings.Join(others, ",")
		r.Request = &req
		if len(others) == 0 && !v.HasFlag(partition.FlagNoHoldJobsAfterEnd) && !r.Hold.IsHeld() {
			r.Hold = job.HeldByUser
			r.Priority = 0
			r.Reason = job.ReasonReservationDeleted
			r.Detail = "Reservation " + v.Name + " was deleted"
		}
		m.putPending(r)
	}
}

// detachJobs removes a deleted reservation from the pending jobs that requested only that one,
// without holding them. It serves SetReservation commands that do not set HoldJobs.
func (m *Machine) detachJobs(name string) {
	var ids []job.ID
	for j := range m.work.PendingJobs() {
		if j.Request.Reservation == name {
			ids = append(ids, j.ID)
		}
	}
	for _, id := range ids {
		r := m.edit(id)
		req := *r.Request
		req.Reservation = ""
		r.Request = &req
		m.putPending(r)
	}
}
