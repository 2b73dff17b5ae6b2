package profile

import (
	"cmp"
	"slices"
	"strings"

	"muster/job"
	"muster/partition"
	"muster/sched/view"
)

// calendar lists the advance reservations of whole nodes. They are not part of the timelines,
// because they block only some jobs.
type calendar struct {
	byNode   [][]*partition.Reservation // by ascending start; nil if there are none at all
	reserved Mask                       // nodes with at least one; nil if there are none
	awaited  map[string]bool            // reservations that pending jobs name; computed on demand
}

// Access describes which advance reservations a job may enter. The zero value enters none.
type Access struct {
	Reservation *partition.Reservation // the job runs in it
	// Borrower is the job's request if it offers to make way for reservations (--signal=R:).
	Borrower *job.Request
}

// Current returns a reservation as a cycle treats it, or nil if it has ended. A recurring
// reservation lasts until the leader has advanced it; otherwise a job could start in between and
// run into the next occurrence.
func Current(r *partition.Reservation, now job.Time) *partition.Reservation {
	r = r.At(now)
	if r.End == 0 || r.End > now {
		return r
	}
	if !r.Recurs() {
		return nil
	}
	extended := *r
	extended.End = view.AllocEnd(r.End, now)
	return &extended
}

func newCalendar(v *view.View, now job.Time, nodeIndex func(job.NodeID) (int, bool)) calendar {
	var c calendar
	for _, stored := range v.Reservations {
		r := Current(stored, now)
		if r == nil || len(r.Cores) > 0 {
			continue
		}
		for _, id := range r.Nodes {
			node, ok := nodeIndex(id)
			if !ok {
				continue
			}
			if c.byNode == nil {
				c.byNode = make([][]*partition.Reservation, len(v.Nodes))
				c.reserved = NewMask(len(v.Nodes))
			}
			c.byNode[node] = append(c.byNode[node], r)
			c.reserved.Add(node)
		}
	}
	for node := range c.reserved.All() {
		slices.SortStableFunc(c.byNode[node], func(a, b *partition.Reservation) int {
			return cmp.Or(cmp.Compare(a.Start, b.Start), cmp.Compare(a.Name, b.Name))
		})
	}
	return c
}

func (c *calendar) on(node int) []*partition.Reservation {
	if c.byNode == nil {
		return nil
	}
	return c.byNode[node]
}

func (c *calendar) sameOn(a, b int) bool {
	return c.byNode == nil || slices.Equal(c.byNode[a], c.byNode[b])
}

// stateAt reports whether a node is reserved at a time, and when that may next change.
func (c *calendar) stateAt(node int, at job.Time) (reserved bool, until job.Time) {
	until = view.Never
	for _, r := range c.on(node) {
		start, end, ok := r.Occurrence(at, view.Never)
		switch {
		case !ok:
		case start > at:
			until = min(until, start)
		default:
			reserved = true
			until = min(until, view.OrNever(end))
		}
	}
	return reserved, until
}

// HasReservations reports whether any whole node is in an advance reservation.
func (p *Profile) HasReservations() bool { return p.calendar.byNode != nil }

// ReservationsOn returns the advance reservations of a whole node, by ascending start.
func (p *Profile) ReservationsOn(node int) []*partition.Reservation { return p.calendar.on(node) }

// Conflict returns an advance reservation that keeps a job off a node during [from, to), or nil.
func (p *Profile) Conflict(node int, from, to job.Time, access Access) *partition.Reservation {
	for _, r := range p.calendar.on(node) {
		if !r.Excludes(access.Reservation) || p.lendsTo(r, access.Borrower) {
			continue
		}
		if _, _, overlaps := r.Occurrence(from, to); overlaps {
			return r
		}
	}
	return nil
}

// lendsTo reports whether a job may borrow a reservation's nodes (scontrol(1), MaxStartDelay). No
// job may while others wait for the reservation, since a borrower ahead of them in the queue would
// be scheduled first.
func (p *Profile) lendsTo(r *partition.Reservation, borrower *job.Request) bool {
	if borrower == nil || r.MaxStartDelay == 0 || !r.LendsTo(borrower) || !p.view.Preempts() {
		return false
	}
	c := &p.calendar
	if c.awaited == nil {
		c.awaited = map[string]bool{}
		for i := range p.view.Pending {
			j := p.view.Pending[i].Job
			if j.Request.Reservation == "" || j.Hold.IsHeld() {
				continue
			}
			for name := range strings.SplitSeq(j.Request.Reservation, ",") {
				c.awaited[name] = true
			}
		}
	}
	return !c.awaited[r.Name]
}
