package queue

import (
	"muster/job"
	"muster/sched/priority"
	"muster/sched/view"
)

// balancedPolicy puts shorter jobs first among jobs of equal priority, with aging by time waited:
// jobs are ordered by the time at which they would end had they started when they became eligible.
type balancedPolicy struct {
	sorter sorter
}

func (b *balancedPolicy) Sort(v *view.View, _ job.Time, entries []Entry) {
	b.sorter.sort(entries, func(e *Entry) uint64 {
		if e.Partition < 0 {
			return uint64(view.Never)
		}
		p := &v.Pending[e.Index]
		limit := v.Partitions[e.Partition].TimeLimitFor(p.Class.Request)
		return uint64(view.EndOf(p.Summary.Eligible, limit))
	})
	common := commonPriority(v)
	b.sorter.sort(entries, func(e *Entry) uint64 {
		rank := priorityOf(v, e)
		if common != 0 && rank != 0 && !v.Pending[e.Index].Summary.FixedPriority {
			rank = common
		}
		return ^(uint64(v.Tier(int(e.Partition)))<<32 | uint64(rank))
	})
}

// commonPriority returns the priority that stands for all default priorities in a cluster without
// multifactor priority, where they only number the jobs. It is the highest of them, so a job with
// an explicit priority comes before or after all the others. With multifactor priority it is 0.
func commonPriority(v *view.View) uint32 {
	if v.Policy.Priority.Multifactor {
		return 0
	}
	common := priority.Min
	for i := range v.Pending {
		if s := &v.Pending[i].Summary; !s.FixedPriority {
			common = max(common, s.Priority)
		}
	}
	return common
}
