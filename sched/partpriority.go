package sched

import (
	"cmp"
	"slices"

	"muster/job"
	"muster/sched/priority"
)

// A job of several partitions has a priority in each (slurm.conf(5), PriorityJobFactor). With the best
// of them everywhere, anybody could pass the queue by naming a favoured partition, too.

// weighsPartitions tells whether priorities depend on the partition.
func (v *View) weighsPartitions() bool {
	return v.Policy != nil && v.Policy.Priority.Multifactor && (v.Policy.Priority.Partition > 0 || len(v.Policy.Priority.TRES) > 0)
}

// priorityOf is the priority of an entry's job in the entry's partition.
func (v *View) priorityOf(e *entry) uint32 { return v.priorityIn(v.Pending[e.at].Job, e.part()) }

// priorityIn is the priority of a job in a partition, by its place in the view.
func (v *View) priorityIn(j *job.Job, part int) uint32 {
	if !v.weighsPartitions() || part < 0 || len(j.PriorityOffsets) == 0 {
		return j.Priority
	}
	return priority.InPartition(j, v.Partitions[part].Name)
}

// byPartitionPriority moves those entries back whose priority is lower than their job's record says. The
// list is in the order of the view; the other entries stay in it, so only few records are looked at.
func (v *View) byPartitionPriority(list []entry) {
	if !v.weighsPartitions() {
		return
	}
	var moved []entry
	rest := list[:0]
	for _, e := range list {
		if e.state != nil && v.priorityOf(&e) < v.Pending[e.at].Job.Priority {
			moved = append(moved, e)
		} else {
			rest = append(rest, e)
		}
	}
	compare := func(a, b entry) int {
		return cmp.Or(cmp.Compare(v.priorityOf(&b), v.priorityOf(&a)), cmp.Compare(v.Pending[a.at].Job.ID, v.Pending[b.at].Job.ID))
	}
	slices.SortStableFunc(moved, compare)
	for i, e := range slices.Backward(moved) { // merged from the end, where the room is
		at, _ := slices.BinarySearchFunc(rest, e, compare)
		copy(list[at+i+1:], rest[at:])
		list[at+i], rest = e, rest[:at]
	}
}
