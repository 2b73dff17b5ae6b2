package sched

import (
	"slices"

	"muster/accounting"
	"muster/partition"
)

// qosTiered tells whether the priority of a job's QOS goes before its own.
func (v *View) qosTiered() bool { return v.Policy != nil && v.Policy.Priority.QOSTier }

// preemptsByQOS tells whether the lists of the QOS say who makes room.
func (v *View) preemptsByQOS() bool {
	return v.Policy != nil && v.Policy.Preempt.Type == partition.PreemptByQOS
}

// byQOS changes the order of the queue by what the QOS say: who may preempt whom, and with qos_tier their
// priority within each tier. The order of equals stays. It sets entry.lower.
func (c *cycle) byQOS(list []entry) []entry {
	v := c.view
	if v.preemptsByQOS() {
		c.preemptorsFirst(list)
	} else if v.Policy != nil && v.preempts() {
		markLower(list, func(e *entry) uint64 { return uint64(v.tier(e.part())) })
	}
	if !v.qosTiered() {
		return list
	}
	queues, of := c.qosQueues(list)
	c.keys = roomFor(c.keys, len(list))
	for i := range list {
		c.keys[i] = ^(uint64(v.tier(list[i].part()))<<32 | uint64(queues[of[i]].priority()))
	}
	c.reordered = append(c.reordered[:0], list...)
	above := uint32(0)
	for i, at := range c.sortedPlaces() {
		rank := queues[of[at]].priority()
		list[i] = c.reordered[at]
		list[i].lower, above = list[i].lower || rank < above, rank
	}
	return list
}

// markLower marks the entries at which some rank falls.
func markLower(list []entry, rank func(*entry) uint64) {
	for i := 1; i < len(list); i++ {
		list[i].lower = list[i].lower || rank(&list[i]) < rank(&list[i-1])
	}
}

// qosQueue are the entries of one QOS.
type qosQueue struct {
	qos     *accounting.QOS // may be nil
	places  []int32         // in the queue, ascending
	reached bool            // those that may preempt it were moved ahead
}

func (q *qosQueue) priority() uint32 {
	if q.qos == nil {
		return 0
	}
	return q.qos.Priority
}

// preemptorsFirst moves jobs ahead of the first waiting one that they may preempt, as Slurm's order does. Else
// that one would take the room that was made for them, and be the next victim.
func (c *cycle) preemptorsFirst(list []entry) {
	queues, of := c.qosQueues(list)
	if len(queues) < 2 {
		return
	}
	c.reordered = roomFor(c.reordered, len(list))
	sorted, done := c.reordered[:0], make([]bool, len(list))
	var add func(place int32)
	add = func(place int32) {
		if q := &queues[of[place]]; !q.reached && clearFrom(c.view.Pending[list[place].at].Job) <= c.now {
			q.reached = true
			for _, ahead := range c.view.preemptorsOf(q.qos, queues) {
				add(ahead)
				list[place].lower = true
			}
		}
		if !done[place] {
			sorted, done[place] = append(sorted, list[place]), true
		}
	}
	for i := range list {
		add(int32(i))
	}
	copy(list, sorted)
}

// qosQueues groups entries by QOS, and tells the group of each.
func (c *cycle) qosQueues(list []entry) (queues []qosQueue, of []int32) {
	of = make([]int32, len(list))
	byPayer := map[uint32]int{} // spares a look at each record
	for i := range list {
		e := &list[i]
		k, known := byPayer[e.payer]
		if !known || e.payer == 0 {
			q := c.view.qosOf(c.view.Pending[e.at].Job)
			if k = slices.IndexFunc(queues, func(x qosQueue) bool { return x.qos == q }); k < 0 {
				k, queues = len(queues), append(queues, qosQueue{qos: q})
			}
			byPayer[e.payer] = k
		}
		of[i], queues[k].places = int32(k), append(queues[k].places, int32(i))
	}
	return queues, of
}

// preemptorsOf lists in order the places of the entries that may preempt jobs of a QOS whatever their priority.
func (v *View) preemptorsOf(victim *accounting.QOS, queues []qosQueue) (places []int32) {
	for _, q := range queues {
		if victim == nil || q.qos == nil {
			continue
		}
		if may, byPriority := q.qos.CanPreempt(victim.Name, &v.Policy.Preempt); may && !byPriority {
			places = append(places, q.places...)
		}
	}
	slices.Sort(places)
	return places
}
