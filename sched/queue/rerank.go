package queue

import (
	"slices"

	"muster/accounting"
	"muster/internal/minheap"
	"muster/sched/priority"
	"muster/sched/view"
)

// Reranker yields the entries of a queue by their priority under current allocations, including the
// starts of the cycle (fair_share_lookahead).
//
// A start changes the fair-share factor of associations, but not the order within one. The entries
// of each association therefore form a list, and a heap merges the lists.
type Reranker struct {
	view    *view.View
	fair    *accounting.FairTree
	entries []Entry
	bands   [][]assocQueue // bands that have not been started
	heads   minheap.Heap[assocQueue]
	stale   bool // a start has changed the priorities in heads
}

// assocQueue holds the entries of one association in one band.
type assocQueue struct {
	assoc     *accounting.Association // nil for jobs whose priority does not depend on fair share
	positions []int32                 // in Reranker.entries, ascending; never empty
	points    int64                   // current priority points for fair share
	priority  int64                   // current priority of the first entry
}

// Before orders queues by the priority of their first entries, and then as the Builder did.
func (q assocQueue) Before(other assocQueue) bool {
	if q.priority != other.priority {
		return q.priority > other.priority
	}
	return q.positions[0] < other.positions[0]
}

// NewReranker returns a Reranker for entries in queue order, or nil if the view has no lookahead.
func NewReranker(v *view.View, entries []Entry) *Reranker {
	if v.Usage == nil {
		return nil
	}
	r := &Reranker{
		view:    v,
		fair:    accounting.NewFairTree(v.Registry, v.Usage, v.Usage, v.Policy.Priority.Lookahead),
		entries: entries,
	}
	assocs := newAssocCache(v)
	qos := qosCache{}
	for first := 0; first < len(entries); {
		end := first + bandLength(v, entries[first:], qos)
		r.bands = append(r.bands, assocs.group(entries, first, end))
		first = end
	}
	return r
}

// bandLength returns the length of the first band: the longest run of entries that are ordered by
// nothing stronger than priority. Entries are never moved from one band to another.
func bandLength(v *view.View, entries []Entry, cache qosCache) int {
	first := &entries[0]
	if first.Guaranteed {
		return 1 // claims have an order of their own
	}
	var present []*accounting.QOS
	for i := range entries {
		e := &entries[i]
		if !inSameBand(v, first, e) {
			return i
		}
		if !v.Policy.Priority.QOSTier && !v.PreemptsByQOS() {
			continue
		}
		qos := cache.lookup(v, e)
		if slices.Contains(present, qos) {
			continue
		}
		if slices.ContainsFunc(present, func(ahead *accounting.QOS) bool { return outranks(v, ahead, qos) }) {
			return i
		}
		present = append(present, qos)
	}
	return len(entries)
}

// outranks reports whether jobs of one QOS precede those of another regardless of priority.
func outranks(v *view.View, ahead, behind *accounting.QOS) bool {
	if ahead == nil || behind == nil {
		return v.Policy.Priority.QOSTier
	}
	if v.Policy.Priority.QOSTier && ahead.Priority > behind.Priority {
		return true
	}
	allowed, byPriority := ahead.CanPreempt(behind.Name, &v.Policy.Preempt)
	return v.PreemptsByQOS() && allowed && !byPriority
}

// assocCache looks up the associations of pending jobs, reading one record per subject.
type assocCache struct {
	view      *view.View
	bySubject map[uint32]*accounting.Association
	disabled  bool // the jobs of a subject may have different associations
}

func newAssocCache(v *view.View) *assocCache {
	return &assocCache{
		view:      v,
		bySubject: map[uint32]*accounting.Association{},
		disabled:  slices.ContainsFunc(v.Registry.Assocs, func(a *accounting.Association) bool { return a.Partition != "" }),
	}
}

// lookup returns the association whose fair share is part of a job's priority, or nil.
func (c *assocCache) lookup(p *view.PendingJob) *accounting.Association {
	if p.Summary.FixedPriority || p.Summary.Priority == 0 {
		return nil
	}
	assoc, cached := c.bySubject[p.Summary.Subject]
	if !cached || c.disabled || p.Summary.Subject == 0 {
		assoc = priority.Association(c.view.Registry, p.Job)
		c.bySubject[p.Summary.Subject] = assoc
	}
	return assoc
}

// group divides entries[first:end] by association.
func (c *assocCache) group(entries []Entry, first, end int) []assocQueue {
	var queues []assocQueue
	indexes := map[*accounting.Association]int{}
	for position := first; position < end; position++ {
		assoc := c.lookup(&c.view.Pending[entries[position].Index])
		k, ok := indexes[assoc]
		if !ok {
			k = len(queues)
			indexes[assoc] = k
			queues = append(queues, assocQueue{assoc: assoc})
		}
		queues[k].positions = append(queues[k].positions, int32(position))
	}
	return queues
}

// First returns the entry that is due next, or nil if there is none. The caller may modify it.
func (r *Reranker) First() *Entry {
	switch {
	case len(r.heads) == 0 && len(r.bands) == 0:
		return nil
	case len(r.heads) == 0:
		r.rank(r.bands[0])
		r.bands = r.bands[1:]
	case r.stale:
		r.rank(r.heads)
	}
	return &r.entries[r.heads[0].positions[0]]
}

// RemoveFirst removes the entry that First has last returned.
func (r *Reranker) RemoveFirst() {
	q := r.heads[0]
	q.positions = q.positions[1:]
	if len(q.positions) == 0 {
		r.heads.Pop()
		return
	}
	q.priority = r.firstPriority(&q)
	r.heads.ReplaceMin(q)
}

// Charge counts a start of an entry's job, with the given partition and billing.
func (r *Reranker) Charge(e *Entry, partition string, billing uint64) {
	subject := r.view.Pending[e.Index].Info.Subject
	r.fair.Charge(r.view.Registry.AssocForJob(subject.Account, subject.User, partition), billing)
	r.stale = true
}

// Drain removes all remaining entries, and returns them in order.
func (r *Reranker) Drain() []Entry {
	var ordered []Entry
	for e := r.First(); e != nil; e = r.First() {
		ordered = append(ordered, *e)
		r.RemoveFirst()
	}
	return ordered
}

// rank replaces heads with the given queues, at their current fair shares.
func (r *Reranker) rank(queues []assocQueue) {
	r.heads = r.heads[:0] // queues may be heads: a push writes only to elements that have been read
	r.stale = false
	for _, q := range queues {
		// Ranking all users is the costly part, and pointless without a competitor.
		if q.assoc != nil && len(queues) > 1 {
			q.points = int64(priority.FairSharePoints(r.fair.FairShare(q.assoc), &r.view.Policy.Priority))
		}
		q.priority = r.firstPriority(&q)
		r.heads.Push(q)
	}
}

// firstPriority returns the stored priority of a queue's first entry, with its points for fair share
// replaced by the current ones, plus those for shortness.
func (r *Reranker) firstPriority(q *assocQueue) int64 {
	e := &r.entries[q.positions[0]]
	stored := int64(priorityOf(r.view, e)) + int64(e.shortness)
	if q.assoc == nil {
		return stored
	}
	return stored - int64(r.view.Pending[e.Index].Summary.FairSharePoints) + q.points
}
