package queue

import (
	"muster/job"
	"muster/partition/placement"
	"muster/sched/priority"
	"muster/sched/view"
)

const (
	// shortLimit is the longest time limit that earns a head start. A job that overtakes another
	// can delay it by its whole limit, so longer jobs never overtake.
	shortLimit job.Minutes = 60
	// widePenalty is how many times longer a job counts if it takes a whole partition, whose nodes
	// must drain before it can start.
	widePenalty = 10
)

// headStart returns the waiting time that a job is credited with, in milliseconds. It is inversely
// proportional to the job's limit: the smallest jobs get one hour for a limit of one hour, and 60
// hours for one minute. size ranges from 0 to wholePartition.
func headStart(limit job.Minutes, size int64) job.Time {
	if limit > shortLimit {
		return 0
	}
	credit := int64(shortLimit) * int64(shortLimit) * 60_000 / int64(max(1, limit))
	return job.Time(credit * wholePartition / (wholePartition + (widePenalty-1)*size))
}

// balancedPolicy orders jobs of equal priority by the time they have waited plus their headStart.
// All jobs age alike, so two jobs never change places while they wait. No job starves, because only
// jobs that arrive within the largest head start can overtake it.
type balancedPolicy struct {
	classes []classHeadStarts // by Class.Number
	sizers  []*sizer          // by partition; nil until needed
	sorter  sorter
}

// classHeadStarts caches the head starts of a class, because measuring a job's size is costly.
type classHeadStarts struct {
	class      *view.Class
	partitions []partitionHeadStart
}

type partitionHeadStart struct {
	partition int16
	headStart job.Time
}

func (b *balancedPolicy) Sort(v *view.View, now job.Time, entries []Entry) {
	b.sorter.sort(entries, func(e *Entry) uint64 {
		p := &v.Pending[e.Index]
		since := p.Summary.QueuedSince
		if since == 0 { // not eligible, so it has not waited
			since = now
		}
		return sortableTime(since - b.jobHeadStart(v, p, e.Partition))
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

// sortableTime maps times, which may be negative, to sort keys in the same order.
func sortableTime(t job.Time) uint64 { return uint64(t) ^ 1<<63 }

// jobHeadStart returns a job's head start in a partition. A heterogeneous job gets the smallest
// one among its components.
func (b *balancedPolicy) jobHeadStart(v *view.View, p *view.PendingJob, partition int16) job.Time {
	result := b.classHeadStart(v, p, partition)
	for i := range p.Components {
		component := &p.Components[i]
		first := partitionsOf(v, component.Class.Request)[0]
		result = min(result, b.classHeadStart(v, component, first))
	}
	return result
}

func (b *balancedPolicy) classHeadStart(v *view.View, p *view.PendingJob, partition int16) job.Time {
	if partition < 0 {
		return 0
	}
	number := int(p.ClassNumber) // all unnumbered classes take turns in element 0
	for number >= len(b.classes) {
		b.classes = append(b.classes, classHeadStarts{})
	}
	cached := &b.classes[number]
	if cached.class != p.Class {
		*cached = classHeadStarts{class: p.Class}
	}
	for _, c := range cached.partitions {
		if c.partition == partition {
			return c.headStart
		}
	}
	result := b.computeHeadStart(v, p.Class.Request, partition)
	cached.partitions = append(cached.partitions, partitionHeadStart{partition: partition, headStart: result})
	return result
}

func (b *balancedPolicy) computeHeadStart(v *view.View, r *job.Request, partition int16) job.Time {
	p := &v.Partitions[partition]
	limit := p.TimeLimitFor(r)
	if limit > shortLimit { // the size makes no difference
		return 0
	}
	if b.sizers[partition] == nil {
		b.sizers[partition] = newSizer(v, p)
	}
	return headStart(limit, b.sizers[partition].size(*placement.NewRequirements(r, p.Partition, v.Policy)))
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
