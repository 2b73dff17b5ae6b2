package queue

import (
	"slices"

	"muster/accounting"
	"muster/job"
	"muster/sched/view"
)

// qosCache looks up the QOS of pending jobs, reading one record per subject.
type qosCache map[uint32]*accounting.QOS

func (c qosCache) lookup(v *view.View, e *Entry) *accounting.QOS {
	p := &v.Pending[e.Index]
	qos, cached := c[p.Summary.Subject]
	if !cached || p.Summary.Subject == 0 {
		qos = v.QOS(p.Job.QOS)
		c[p.Summary.Subject] = qos
	}
	return qos
}

// sortByQOSTier sorts entries by partition tier and then by the priority of their QOS.
func (b *Builder) sortByQOSTier(v *view.View, entries []Entry) {
	cache := qosCache{}
	b.sorter.sort(entries, func(e *Entry) uint64 {
		rank := uint64(v.Tier(int(e.Partition))) << 32
		if qos := cache.lookup(v, e); qos != nil {
			rank |= uint64(qos.Priority)
		}
		return ^rank
	})
}

// qosGroup holds the entries of one QOS.
type qosGroup struct {
	qos       *accounting.QOS // may be nil
	positions []int           // in the queue, ascending
	reached   bool            // its preemptors have been moved ahead
}

// movePreemptorsFirst moves each job ahead of the first ready job that it may preempt, as Slurm
// does. Otherwise that job would take the resources freed for the preemptor and become the next
// victim.
func movePreemptorsFirst(v *view.View, now job.Time, entries []Entry) {
	groups, groupOf := groupByQOS(v, entries)
	if len(groups) < 2 {
		return
	}
	sorted := make([]Entry, 0, len(entries))
	added := make([]bool, len(entries))
	var add func(position int)
	add = func(position int) {
		group := &groups[groupOf[position]]
		if !group.reached && v.Pending[entries[position].Index].Summary.ReadyAt <= now {
			group.reached = true
			for _, ahead := range preemptorsOf(v, group.qos, groups) {
				add(ahead)
			}
		}
		if !added[position] {
			added[position] = true
			sorted = append(sorted, entries[position])
		}
	}
	for position := range entries {
		add(position)
	}
	copy(entries, sorted)
}

// groupByQOS returns the groups, and the index of each entry's group.
func groupByQOS(v *view.View, entries []Entry) ([]qosGroup, []int32) {
	var groups []qosGroup
	groupOf := make([]int32, len(entries))
	cache := qosCache{}
	for i := range entries {
		qos := cache.lookup(v, &entries[i])
		k := slices.IndexFunc(groups, func(g qosGroup) bool { return g.qos == qos })
		if k < 0 {
			k = len(groups)
			groups = append(groups, qosGroup{qos: qos})
		}
		groupOf[i] = int32(k)
		groups[k].positions = append(groups[k].positions, i)
	}
	return groups, groupOf
}

// preemptorsOf returns the ascending positions of the entries that may preempt jobs of a QOS
// regardless of priority.
func preemptorsOf(v *view.View, victim *accounting.QOS, groups []qosGroup) []int {
	var positions []int
	for _, g := range groups {
		if victim == nil || g.qos == nil {
			continue
		}
		allowed, byPriority := g.qos.CanPreempt(victim.Name, &v.Policy.Preempt)
		if allowed && !byPriority {
			positions = append(positions, g.positions...)
		}
	}
	slices.Sort(positions)
	return positions
}
