package state

import (
	"fmt"
	"slices"
	"strings"

	"muster/internal/hostlist"
	"muster/job"
	"muster/partition"
)

// dropReserved takes nodes that are gone out of reservations; one that has none left
// goes with them.
func (m *Machine) dropReserved(names []string) {
	list := slices.Clone(m.work.reservations)
	for _, name := range names {
		at := slices.IndexFunc(list, func(v *reservationRow) bool { return v.Name == name })
		m.work.hash.sub(list[at].sum)
		v := list[at].Reservation
		m.keepKnown(&v)
		if len(v.Nodes) == 0 {
			list = slices.Delete(list, at, at+1)
			continue
		}
		v.Since = m.work.now
		row := &reservationRow{Reservation: v, members: members(v.Nodes)}
		row.sum = m.sum.of(tableReservations, 0, &row.Reservation)
		m.work.hash.add(row.sum)
		list[at] = row
	}
	m.work.reservations = list
}

// keepKnown leaves a reservation the nodes that there still are, each with its own cores.
func (m *Machine) keepKnown(v *partition.Reservation) {
	nodes := v.Nodes
	cores := v.Cores
	names := []string{}
	v.Nodes = nil
	v.Cores = nil
	for i, id := range nodes {
		if m.work.Node(id) == nil {
			if i < len(cores) {
				v.CoreCount -= cores[i]
			}
			continue
		}
		v.Nodes = append(v.Nodes, id)
		names = append(names, m.work.Node(id).Name)
		if i < len(cores) {
			v.Cores = append(v.Cores, cores[i])
		}
	}
	v.NodeList = hostlist.Compress(names)
}

// setReservation creates, replaces or deletes a reservation.
func (m *Machine) setReservation(c *Reservation) Result {
	list := slices.Clone(m.work.reservations)
	at, found := slices.BinarySearchFunc(list, c.Value.Name, func(v *reservationRow, n string) int { return strings.Compare(v.Name, n) })
	switch {
	case c.Value.Name == "":
		return Result{Code: Invalid, Text: "a reservation needs a name"}
	case c.Create && found:
		return Result{Code: Exists, Text: fmt.Sprintf("reservation %s exists", c.Value.Name)}
	case !c.Create && !found:
		return Result{Code: NoSuchReservation, Text: fmt.Sprintf("there is no reservation %s", c.Value.Name)}
	}
	since := m.work.now
	if found {
		if old := &list[at].Reservation; !c.Delete && goesOn(old, &c.Value, m.work.now) {
			since = old.Since
		} else {
			m.reservationStretch(old)
		}
		m.work.hash.sub(list[at].sum)
		list = slices.Delete(list, at, at+1)
	}
	if !c.Delete {
		row := &reservationRow{Reservation: c.Value, members: members(c.Value.Nodes)}
		row.Since = since
		row.sum = m.sum.of(tableReservations, 0, &row.Reservation)
		m.work.hash.add(row.sum)
		list = slices.Insert(list, at, row)
	}
	m.work.reservations = list
	switch {
	case c.Delete && c.Hold:
		m.orphan(&c.Value)
	case c.Delete && c.Value.Has(partition.NoHoldJobsAfter):
		m.letGo(c.Value.Name)
	case !c.Delete && found:
		m.moveEnds(&c.Value)
	}
	return Result{}
}

// endWithReservation lets an attempt end no later than its reservation.
func (r *jobRow) endWithReservation() {
	if r.Alloc == nil || r.Alloc.Until == 0 {
		return
	}
	if t := &r.Times; t.LimitEnd == 0 || t.LimitEnd > r.Alloc.Until {
		t.LimitEnd = r.Alloc.Until
	}
}

// moveEnds gives the jobs that run in a reservation its new end. Those of an occurrence that is over stay as they are.
func (m *Machine) moveEnds(v *partition.Reservation) {
	now, until := m.work.now, v.End
	if !v.Binds() {
		until = 0
	} else if v.Start > now { // what is left of this occurrence was skipped
		until = now
	}
	var ids []job.ID
	for j := range m.work.Holding() {
		if a := j.Alloc; a.Reservation == v.Name && a.Until > now && a.Until != until && j.State.Active() {
			ids = append(ids, j.ID)
		}
	}
	for _, id := range ids {
		r := m.edit(id)
		if r.Times.LimitEnd == r.Alloc.Until { // else its own limit comes first
			r.Times.LimitEnd = limitEnd(r.Times.Start, r.Times.Limit, r.Times.Suspended())
		}
		alloc := *r.Alloc
		alloc.Until, r.Alloc = until, &alloc
		r.endWithReservation()
		m.put(r)
	}
}

// orphan takes a reservation that is gone out of the requests of waiting jobs. One that names no other is held
// until somebody releases it to run anywhere (scontrol(1), NO_HOLD_JOBS_AFTER).
func (m *Machine) orphan(v *partition.Reservation) {
	var ids []job.ID
	for j := range m.work.Waiting() {
		if names := j.Request.Reservation; names != "" && slices.Contains(strings.Split(names, ","), v.Name) {
			ids = append(ids, j.ID)
		}
	}
	for _, id := range ids {
		r := m.edit(id)
		req := *r.Request
		others := slices.DeleteFunc(strings.Split(req.Reservation, ","), func(name string) bool { return name == v.Name })
		req.Reservation, r.Request = strings.Join(others, ","), &req
		if len(others) == 0 && !v.Has(partition.NoHoldJobsAfter) && !r.Held.Is() {
			r.Held = job.HeldByUser
			r.Priority = 0
			r.Reason = job.ReasonReservationDeleted
			r.Detail = "Reservation " + v.Name + " was deleted"
		}
		m.putWaiting(r)
	}
}

// letGo takes a reservation that is gone out of the requests of the jobs that wait
// for it alone. It is what commands without Hold do.
func (m *Machine) letGo(name string) {
	var ids []job.ID
	for j := range m.work.Waiting() {
		if j.Request.Reservation == name {
			ids = append(ids, j.ID)
		}
	}
	for _, id := range ids {
		r := m.edit(id)
		req := *r.Request
		req.Reservation = ""
		r.Request = &req
		m.putWaiting(r)
	}
}
