package sched

import (
	"slices"

	"muster/job"
	"muster/partition"
)

// A job that is suspended gives all its cores, often more than the other needs. The rest serves further jobs that may
// preempt it, so that nobody else is suspended for them. It is taken back before the first job that may not: that
// one would keep it from going on.

// surplus lists the suspended jobs whose cores count as free.
type surplus struct {
	list    []opened
	checked preemptableKey // whose jobs may preempt all of them; zero: not known
}

// opened is a suspended job whose cores count as free until some time.
type opened struct {
	*victim
	until job.Time
}

// open notes the victims that are suspended for a spot.
func (x *surplus) open(chosen []*victim, s *spot) {
	for _, v := range chosen {
		if v.suspends {
			x.list, x.checked = append(x.list, opened{v, s.end}), preemptableKey{}
		}
	}
}

// closeSurplus takes back the cores that the job of an entry may not have.
func (pr *preemptor) closeSurplus(e *entry) {
	j, x := pr.view.Waiting[e.at].Job, &pr.surplus
	key := preemptableKey{qos: j.QOS, tier: pr.view.tier(e.part()), parked: true}
	if pr.view.preemptsByPriority(j) {
		key.below = j.Priority
	}
	if key == x.checked || clearFrom(j) > pr.now {
		return
	}
	x.checked = key
	x.list = slices.DeleteFunc(x.list, func(o opened) bool {
		stays := pr.view.staysFor(key, pr.view.qosOf(j), o.victim)
		for i := 0; stays && i < len(o.holds); i++ {
			pr.takeBack(o, &o.holds[i])
		}
		return stays
	})
}

// takeBack counts those cores of a suspended job on a node for it again that nobody has got.
func (pr *preemptor) takeBack(o opened, h *taken) {
	var left partition.Room
	if l := &pr.lines[h.node]; o.parked {
		busy := pr.holdings.busyCores(h.node)
		before := busy.Len()
		busy.Union(h.cores)
		left.Cores = busy.Len() - before
	} else { // those who get them have not started, and name no cores yet
		left.Cores = min(h.cores.Len(), int(l.free[l.segment(o.ends)*l.width]-l.free[l.segment(o.ends-1)*l.width]))
	}
	if left.Cores > 0 {
		pr.changeLine(h.node, o.ends, o.until, &left, -1)
		pr.redraw(h.node)
	}
}
