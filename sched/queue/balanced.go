package queue

import (
	"slices"
	"sort"

	"muster/job"
	"muster/partition"
	"muster/sched/priority"
	"muster/sched/view"
)

// balancer implements the balanced order, which adds points for shortness to the priorities.
type balancer struct {
	classes   []classShape      // by Class.Number
	sizers    []*priority.Sizer // by partition; nil until needed
	isAging   bool              // some ready job of the last queue is not overdue yet
	isUniform bool              // within each tier of the last queue, all standings are equal

	// Buffers.
	scored    []scoredEntry
	positions []int32
	sorter    sorter[int32]
}

// classShape caches the shape and billing of a class in one partition, and links to those in its others.
type classShape struct {
	class     *view.Class
	partition int16
	shape     priority.Shape
	billing   uint64
	next      *classShape
}

type scoredEntry struct {
	entry  Entry
	score  uint64 // priority plus points for shortness
	capped uint64 // see capScores
}

// sort orders entries by tier, and then by score as far as their standings allow. They arrive by
// descending priority.
func (b *balancer) sort(v *view.View, now job.Time, entries []Entry) {
	scored := b.score(v, now, entries)
	b.positions = b.positions[:0]
	for i := range scored {
		b.positions = append(b.positions, int32(i))
	}
	tierOf := func(position int32) int { return v.Tier(int(scored[position].entry.Partition)) }
	b.sorter.sort(b.positions, func(i *int32) uint64 { return ^uint64(tierOf(*i)) })
	b.isUniform = true
	for rest := b.positions; len(rest) > 0; {
		end := sort.Search(len(rest), func(i int) bool { return tierOf(rest[i]) != tierOf(rest[0]) })
		b.sortTier(scored, rest[:end])
		rest = rest[end:]
	}
	for i, position := range b.positions {
		entries[i] = scored[position].entry
	}
}

func (b *balancer) score(v *view.View, now job.Time, entries []Entry) []scoredEntry {
	weight := v.Policy.ShortnessWeight()
	common := commonPriority(v)
	hasPreempted := preemptors(v)

	b.isAging = false
	b.scored = slices.Grow(b.scored[:0], len(entries))
	for _, e := range entries {
		p := &v.Pending[e.Index]
		base := priorityOf(v, &e)
		shape := b.jobShape(v, p, e.Partition)
		e.Overdue = shape.IsOverdue(p.Summary.QueuedSince, now)
		b.isAging = b.isAging || e.isReady && !e.Overdue
		var points uint64
		if base != 0 && !p.Summary.FixedPriority {
			base = max(base, common)
			factor := shape.Shortness(p.Summary.QueuedSince, now)
			if hasPreempted[p.Summary.ID] { // or a shorter job would take what its victims leave
				factor = priority.One
			}
			points = uint64(priority.Points(factor, weight))
		}
		b.scored = append(b.scored, scoredEntry{entry: e, score: uint64(base) + points})
	}
	return b.scored
}

// preemptors returns the pending jobs for which others have been preempted.
func preemptors(v *view.View) map[job.ID]bool {
	jobs := map[job.ID]bool{}
	for i := range v.Promises {
		if v.Promises[i].HasPreempted {
			jobs[v.Promises[i].Job] = true
		}
	}
	return jobs
}

// sortTier sorts the positions in scored of one tier's entries.
func (b *balancer) sortTier(scored []scoredEntry, positions []int32) {
	byScore := func(i *int32) uint64 { return ^scored[*i].score }
	if !slices.ContainsFunc(positions, func(i int32) bool { return scored[i].entry.standing != scored[positions[0]].entry.standing }) {
		b.sorter.sort(positions, byScore)
		return
	}
	b.isUniform = false
	capScores(scored, positions)
	b.sorter.sort(positions, byScore)
	b.sorter.sort(positions, func(i *int32) uint64 { return ^uint64(scored[*i].entry.standing) })
	b.sorter.sort(positions, func(i *int32) uint64 { return ^scored[*i].capped })
}

// capScores limits each entry's score to the lowest among the ready entries that are ahead of it and
// have a higher standing.
func capScores(scored []scoredEntry, positions []int32) {
	var caps []*scoredEntry // by strictly descending standing and capped score
	for _, i := range positions {
		e := &scored[i]
		at := sort.Search(len(caps), func(k int) bool { return caps[k].entry.standing <= e.entry.standing })
		if at > 0 && caps[at-1].capped <= e.score {
			e.capped = caps[at-1].capped
			continue
		}
		e.capped = e.score
		if !e.entry.isReady || at < len(caps) && caps[at].entry.standing == e.entry.standing && caps[at].capped <= e.capped {
			continue
		}
		end := at
		for end < len(caps) && caps[end].capped >= e.capped {
			end++
		}
		caps = slices.Replace(caps, at, end, e)
	}
}

func (b *balancer) jobShape(v *view.View, p *view.PendingJob, part int16) priority.Shape {
	shape := b.classShape(v, p, part).shape
	for i := range p.Components {
		component := &p.Components[i]
		shape = shape.With(b.classShape(v, component, partitionsOf(v, component.Class.Request)[0]).shape)
	}
	return shape
}

// billing estimates the billing of a job, or of one task of an array. It is at least 1.
func (b *balancer) billing(v *view.View, p *view.PendingJob, part int16) uint64 {
	sum := b.classShape(v, p, part).billing
	for i := 1; i < len(p.Components); i++ {
		component := &p.Components[i]
		sum += b.classShape(v, component, partitionsOf(v, component.Class.Request)[0]).billing
	}
	return max(1, sum)
}

func (b *balancer) classShape(v *view.View, p *view.PendingJob, part int16) *classShape {
	if part < 0 {
		return &classShape{}
	}
	number := int(p.ClassNumber) // all unnumbered classes take turns in element 0
	for number >= len(b.classes) {
		b.classes = append(b.classes, classShape{})
	}
	cached := &b.classes[number]
	for cached.class == p.Class {
		if cached.partition == part {
			return cached
		}
		if cached.next == nil {
			cached.next = &classShape{}
		}
		cached = cached.next
	}
	sizer := b.sizer(v, part)
	*cached = classShape{class: p.Class, partition: part, shape: sizer.Shape(p.Class.Request)}
	if v.Policy.Priority.TakeTurns {
		cached.billing = sizer.Billing(p.Class.Request)
	}
	return cached
}

func (b *balancer) sizer(v *view.View, part int16) *priority.Sizer {
	if b.sizers[part] == nil {
		p := &v.Partitions[part]
		nodes := make([]*partition.Node, len(p.Nodes))
		for i, node := range p.Nodes {
			nodes[i] = v.Nodes[node].Host.Node
		}
		b.sizers[part] = priority.NewSizer(v.Policy, p.Partition, nodes)
	}
	return b.sizers[part]
}

// commonPriority returns the priority that stands for all default priorities in a cluster without
// multifactor priority, where they only number the jobs. It is the highest of them. With multifactor
// priority it is 0.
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
