package state

import (
	"slices"
	"strings"

	"muster/partition"
)

func (s *Snapshot) findReservation(name string) (at int, found bool) {
	return slices.BinarySearchFunc(s.reservations, name, func(v *reservationRow, name string) int { return strings.Compare(v.Name, name) })
}

// putReservation adds v, or replaces the reservation of the same name.
func (t *tables) putReservation(v partition.Reservation) {
	row := &reservationRow{Reservation: v, members: nodeSet(v.Nodes)}
	row.hash = t.hasher.hashRecord(tableReservations, 0, &row.Reservation)
	from, to := rowRange(t.work.findReservation(v.Name))
	t.work.reservations = replaceRows(t, t.work.reservations, from, to, row)
}

func (t *tables) deleteReservation(name string) {
	from, to := rowRange(t.work.findReservation(name))
	t.work.reservations = replaceRows(t, t.work.reservations, from, to)
}
