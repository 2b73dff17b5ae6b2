package fit

import (
	"muster/internal/bitset"
	"muster/job"
	"muster/sched/profile"
	"muster/sched/view"
)

// The components of a heterogeneous job start together and, as in Slurm, on different nodes.

// maxComponentOrders bounds the orders in which the components of a job are tried.
const maxComponentOrders = 4

// TryOrders calls try with different orders of n components. try returns the position in the order
// of the component that did not fit beside the earlier ones, which then goes first. It returns 0
// to stop: either all fit, or the first did not.
func TryOrders(n int, try func(order []int) (stuck int)) {
	order := make([]int, n)
	for i := range order {
		order[i] = i
	}
	for range min(maxComponentOrders, n) {
		stuck := try(order)
		if stuck == 0 {
			return
		}
		component := order[stuck]
		copy(order[1:stuck+1], order[:stuck])
		order[0] = component
	}
}

// AllAt places all components at the given time. If they do not fit, it returns nil and the index
// of a component that found no room.
func (f *Finder) AllAt(queries []*Query, start job.Time) (slots []Slot, stuck int) {
	stuck = -1
	TryOrders(len(queries), func(order []int) (position int) {
		slots, position = f.allInOrder(queries, order, start)
		if stuck < 0 {
			stuck = order[position]
		}
		return position
	})
	return slots, stuck
}

func (f *Finder) allInOrder(queries []*Query, order []int, start job.Time) (slots []Slot, stuck int) {
	slots = make([]Slot, len(queries))
	var used bitset.Set
	for position, i := range order {
		s, ok := f.At(queries[i].Excluding(&used), start)
		if !ok {
			return nil, position
		}
		slots[i] = s
		f.Reserve(&slots[i])
		defer f.Release(&slots[i])
		for k := range s.Nodes {
			used.Add(s.Nodes[k].Candidate)
		}
	}
	return slots, 0
}

// AllNow is like AllAt for the present, and gives each component the best nodes that the others
// leave.
func (f *Finder) AllNow(queries []*Query) (slots []Slot, stuck int) {
	slots, stuck = f.AllAt(queries, f.now)
	for i := range slots {
		var others bitset.Set
		for k := range slots {
			if k != i {
				slots[k].AllNodes(others.Add)
			}
		}
		f.improve(queries[i].Excluding(&others), &slots[i])
	}
	return slots, stuck
}

// EarliestAll finds the earliest time in a window at which all components fit, or returns nil.
func (f *Finder) EarliestAll(queries []*Query, w profile.Window) []Slot {
	if len(queries) == 1 {
		if s, ok := f.Earliest(queries[0], w); ok {
			return []Slot{s}
		}
		return nil
	}

	demands := make([]*profile.Demand, len(queries))
	common := w
	for i, q := range queries {
		alone, ok := f.earliestWithFullLimit(q.clone(), profile.Window{MaxSteps: w.MaxSteps})
		if !ok {
			return nil
		}
		common.From = max(common.From, alone.Start)
		demands[i] = q.demand()
	}
	var found []Slot
	start := f.profile.EarliestCommonFit(demands, common, func(start job.Time, _ profile.Mask) bool {
		slots, _ := f.AllAt(queries, start)
		if slots != nil {
			found = slots
		}
		return slots != nil
	})
	if start == view.Never {
		return nil
	}
	return found
}

// FirstBlocked returns the index of the first slot that is not free beside the ones before it, or
// -1 if all are free.
func (f *Finder) FirstBlocked(queries []*Query, slots []Slot) int {
	for i := range slots {
		if !f.IsFree(queries[i], &slots[i]) {
			return i
		}
		if i+1 < len(slots) { // components may need the same licenses
			f.Reserve(&slots[i])
			defer f.Release(&slots[i])
		}
	}
	return -1
}
