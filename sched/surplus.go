package sched

import (
	"slices"

	"muster/job"
	"muster/partition/placement"
)

// A job that is suspended gives all its cores, often more than the other needs. The rest serves further jobs that may
// preempt it, so that nobody else is suspended for them. It is taken back before the first job that may not: that
// one would keep it from going on.

// surplus lists the suspended jobs whose cores count as free.
type surplus struct {
	list    []opened
	checked preemptableKey // whose jobs may preempt all of them; zero: not known
}

// opened is a suspended job whose cores count as free.
type opened struct {
	*victim
	start, end job.Time // of the job that it makes room for
}

// open notes the victims that are suspended for a spot.
func (x *surplus) open(chosen []*victim, s *spot) {
	for _, v := range chosen {
		if v.suspends {
			x.list, x.checked = append(x.list, opened{v, s.start, s.end}), preemptableKey{}
		}
	}
}

// closeSurplus takes back the cores that the job of an entry may not have.
func (pr *preemptor) closeSurplus(e *entry) {
	j, x := pr.view.Pending[e.at].Job, &pr.surplus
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
	l := &pr.lines[h.node]
	free := func(at job.Time) int { return int(l.free[l.segment(max(at, pr.now))*l.width]) }
	take := func(from, to job.Time, cores int) {
		if from < to && cores > 0 {
			pr.changeLine(h.node, from, to, &placement.Resources{Cores: cores}, -1)
		}
	}
	// Planned starts name no cores: how many they have shows in the line alone.
	if o.parked {
		busy := pr.holdings.busyCores(h.node)
		before, planned := busy.Len(), max(0, free(pr.now)-free(o.start))
		busy.Union(h.cores)
		take(pr.now, o.start, busy.Len()-before)
		take(o.start, o.end, busy.Len()-before-planned)
	} else {
		take(o.ends, o.end, min(h.cores.Len(), free(o.start)-free(o.ends-1)))
	}
	pr.redraw(h.node)
}
