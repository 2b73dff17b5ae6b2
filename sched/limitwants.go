package sched

import (
	"iter"
	"slices"
	"sort"

	"muster/internal/bitset"
	"muster/job"
	"muster/partition/placement"
	"muster/sched/limits"
)

// What a job counts for under limits is known only once it is placed: memory, billing and the CPUs of whole nodes
// depend on where. For one that waits it is estimated here.

// components yields the job of an entry, or each of its components, with the place of its partition (-1: none).
func (c *cycle) components(e *entry) iter.Seq2[*PendingJob, int] {
	return func(yield func(*PendingJob, int) bool) {
		w := &c.view.Pending[e.at]
		if len(w.Parts) == 0 {
			yield(w, e.part())
			return
		}
		for _, p := range w.Parts {
			part := -1
			if names := p.Job.Request.Partitions; len(names) > 0 {
				part = c.view.partition(names[0])
			}
			if !yield(&PendingJob{Job: p.Job, Class: p.Class}, part) {
				return
			}
		}
	}
}

// wants is what a waiting job will count for: the room that was found for it (may be nil), or that it is promised,
// or that it would get of empty nodes; the first of these that its limits can ever allow. It is nil if there
// is none, or if it would not start though all running jobs ended.
func (c *cycle) wants(e *entry, found []limits.Run) []limits.Run {
	var jobs []*job.Job
	var trials []*trial
	for w, part := range c.components(e) {
		t := c.trialButForLimits(w, part)
		if t == nil {
			return nil
		}
		jobs, trials = append(jobs, w.Job), append(trials, t)
	}
	if found != nil && c.ledger.Feasible(found) {
		return found
	}
	for _, place := range []func(*job.Job, *trial) *spot{c.onPromisedNodes, c.onEmptyNodes} {
		var runs []limits.Run
		for i, t := range trials {
			if s := place(jobs[i], t); s != nil {
				runs = append(runs, c.runOf(jobs[i], t, s))
			}
		}
		if len(runs) < len(trials) || !c.ledger.Feasible(runs) {
			continue
		}
		if found != nil && !c.ledger.CheckStarts(runs).Refused() {
			return nil // where it is placed holds it, not what others have of the limit
		}
		return runs
	}
	return nil
}

// runOf is a job in a spot, as limits see it.
func (c *cycle) runOf(j *job.Job, t *trial, s *spot) limits.Run {
	a := c.view.amounts(t, s)
	return limits.Run{Job: j, Alloc: &a, Limit: c.view.startLimit(j, t.part, s.start, s.limit)}
}

// trialButForLimits is the trial of a job for which room may be kept, and which waits for nothing but room and
// limits; nil for any other.
func (c *cycle) trialButForLimits(w *PendingJob, part int) *trial {
	if tasks, _ := c.tasks(w); tasks == 0 || len(c.rulesButLimits(w, part)) > 0 {
		return nil
	}
	resv, not := c.reservation(w.Job, part)
	if len(not) > 0 || !c.foresees(w.Job, w.payer(), c.view.Partitions[part].Name) {
		return nil
	}
	defer func(was bool) { c.waitsForSwitches = was }(c.waitsForSwitches) // another job may be looked at
	c.waitsForSwitches = c.patient(w.Job)
	if t := c.trialOf(w.Class, part, resv); c.never(t) == nil {
		return t
	}
	return nil
}

// onPromisedNodes is the room of a job's promise; nil if it has none that is still good for the trial.
func (c *cycle) onPromisedNodes(j *job.Job, t *trial) *spot {
	p := c.promiseOf(j.ID)
	if p == nil || p.Partition != t.part.Name || p.Shape != t.fingerprint() {
		return nil
	}
	s := &spot{start: c.now, limit: t.limit, licenses: p.Licenses}
	for _, n := range p.Nodes {
		at, known := c.placeOf(n.Node)
		if !known || len(n.Devices) != len(c.view.Nodes[at].Host.Kinds) {
			return nil
		}
		s.placed = append(s.placed, placement.Assignment{Candidate: at, NodeShare: n.NodeShare})
	}
	return s
}

// firstOffered is how many empty nodes are tried before all are, or twice as many as a job needs.
const firstOffered = 64

// onEmptyNodes is what a job would get of empty nodes, as few as it accepts; nil if they would not do.
func (c *cycle) onEmptyNodes(_ *job.Job, t *trial) *spot {
	if s, known := c.limitTurns.empty[t]; known {
		return s
	}
	defer func(was bitset.Set) { c.others = was }(c.others) // another job may be looked at
	c.others = bitset.Set{}
	offers := []int{max(firstOffered, 2*t.least), len(t.nodes)}
	if t.named || len(t.nodes) <= offers[0] {
		offers = offers[1:]
	}
	var s *spot
	for _, nodes := range offers {
		c.offerEmpty(t, c.horizon(), nodes)
		if s = c.onFewest(t); s != nil {
			break
		}
	}
	put(&c.limitTurns.empty, t, s)
	return s
}

// onFewest places a job of a trial on as few of the candidates as it accepts; nil if they do not suffice.
func (f *finder) onFewest(t *trial) *spot {
	placed, ok := f.choose(t)
	if !ok {
		return nil
	}
	try, need := *t, *t.need
	try.need = &need
	sort.Search(len(placed)-t.least, func(more int) bool { // the last success has the fewest
		need.MaxNodes = t.least + more
		need.NodeCounts = slices.DeleteFunc(slices.Clone(t.need.NodeCounts), func(n uint32) bool { return int(n) > need.MaxNodes })
		fewer, ok := f.choose(&try)
		if ok {
			placed = fewer
		}
		return ok
	})
	return &spot{start: f.now, limit: t.limit, placed: placed, licenses: t.firstLicenses()}
}
