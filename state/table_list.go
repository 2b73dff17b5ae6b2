package state

import "slices"

// listRow is a row of a small table that is stored as a slice.
type listRow interface{ rowHash() Hash }

func (r *configurationRow) rowHash() Hash { return r.hash }
func (r *crontabRow) rowHash() Hash       { return r.hash }
func (r *destinationRow) rowHash() Hash   { return r.hash }
func (r *partitionRow) rowHash() Hash     { return r.hash }
func (v *reservationRow) rowHash() Hash   { return v.hash }

// replaceRows returns a copy of list with the added rows in place of list[from:to], and updates the state hash.
func replaceRows[R listRow](t *tables, list []R, from, to int, added ...R) []R {
	for _, row := range list[from:to] {
		t.work.hash.sub(row.rowHash())
	}
	for _, row := range added {
		t.work.hash.add(row.rowHash())
	}
	return slices.Concat(list[:from], added, list[to:])
}

// rowRange converts the result of a search into the range of the row, which is empty if there is none.
func rowRange(at int, found bool) (from, to int) {
	if found {
		return at, at + 1
	}
	return at, at
}
