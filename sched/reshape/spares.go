package reshape

import (
	"slices"

	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
	"muster/sched/fit"
	"muster/sched/queue"
	"muster/sched/view"
)

// AssignTurns gives the jobs that lack spares their places among the entries of the queue. A new spare comes after every job
// that its own job does not clearly outrank.
//
// Example: in one partition and QOS, pending jobs have the priorities 30, 20 and 10. A job that started with priority 20
// gets its turn after the first two.
func (p *Planner) AssignTurns(entries []queue.Entry) {
	p.turns = map[int][]*job.Job{}
	for _, j := range p.view.JobsNeeding(view.Spare) {
		tier := p.view.Tier(p.view.PartitionIndex(j.Alloc.Partition))
		turn := len(entries)
		for turn > 0 && p.spareOutranks(j, tier, &entries[turn-1]) {
			turn--
		}
		p.turns[turn] = append(p.turns[turn], j)
	}
}

func (p *Planner) spareOutranks(j *job.Job, tier int, e *queue.Entry) bool {
	pending := &p.view.Pending[e.Index]
	promise := p.cycle.Promises.ByJob[pending.Summary.ID]
	hasPreempted := promise != nil && promise.Old.HasPreempted
	if e.Guaranteed || pending.IsExpedited() || hasPreempted {
		return false
	}
	if other := p.view.Tier(int(e.Partition)); other != tier {
		return tier > other
	}
	if other := pending.Info.Subject.QOS; other != j.QOS {
		qos := p.view.QOS(j.QOS)
		return p.view.PreemptsByQOS() && qos != nil && slices.Contains(qos.Preempt, other)
	}
	return j.Alloc.Priority > pending.Summary.Priority
}

// addSpare gives one more spare to a job, if a node is free. The jobs ahead have their reservations, so it delays none of them.
func (p *Planner) addSpare(j *job.Job) {
	if p.preemptor.IsVictim(j.ID) {
		return
	}
	if at := j.NextSpareAt(); p.now < at {
		p.note(j, job.ReasonResources.Withf("%d spares have failed in a row, so the next one is delayed", j.Alloc.FailedSpares))
		p.cycle.Alarm.Set(at)
		return
	}
	p.preemptor.CloseAllSurplus()
	m, reason := p.matchSpare(j)
	if m.found {
		q, s := m.vacancy.SlotOn(m.node)
		reason = p.chargeSpare(j, q, s)
	}
	if reason.IsSet() {
		p.note(j, reason)
	} else if share := p.takeNode(j, &m); share != nil {
		p.cycle.AddReshape(j.NewReshape(job.AddSpare, nil, *share))
	}
}

// matchSpare returns the best node for a new spare, and the reason that applies if it has found none.
func (p *Planner) matchSpare(j *job.Job) (match, job.PendingReason) {
	reason := job.ReasonResources.With("no suitable node is free until its time limit; a new spare never preempts, or delays a job ahead of it")
	s := p.finder.NewSubstitution(j)
	if s == nil {
		return match{}, reason
	}
	options := p.optionsFor(request{job: j, purpose: view.Spare}, s)
	options = slices.DeleteFunc(options, func(o option) bool { return !j.MayAddSpare(p.node(o.node).ID) })
	var m match
	for i, worker := range p.leastCovered(j) {
		m = match{failed: worker, vacancy: s.Vacancy(worker)}
		if m.option, m.found = p.best(j, &m, options, &bitset.Set{}, false); m.found {
			break
		}
		if place := m.vacancy.Confinement(); i == 0 && place != "" {
			reason = job.ReasonResources.Withf("no suitable node of %s is free until its time limit; a new spare never preempts, or delays a job ahead of it", place)
		}
	}
	return m, reason
}

// chargeSpare counts a new spare against a job's limits and guarantee, or returns why the job may not have it.
func (p *Planner) chargeSpare(j *job.Job, q *fit.Query, s *fit.Slot) job.PendingReason {
	c := p.cycle
	spare := p.remainingRun(j, new(p.finder.Amounts(q, s)))
	if reason := p.checkEnlargement(q, spare); reason.IsSet() {
		return reason
	}
	if reason := c.Timetable.CheckOpenEnded(q, s); reason.IsSet() {
		return reason
	}
	if reason := c.Guarantees.BookSpare(j, q, s); reason.IsSet() {
		return reason
	}
	if c.Limits.IsEnforced() {
		c.Limits.Tracker.RecordStart(j, spare.Alloc, spare.Limit)
	}
	return job.PendingReason{}
}

// leastCovered returns one worker for each place in which a job may get a new spare: each NVLink domain of each
// segment that lacks one. The places with the most workers for each spare come first.
func (p *Planner) leastCovered(j *job.Job) []*job.Share {
	type place struct {
		segment uint32
		domain  partition.Domain
	}
	placeOf := func(s *job.Share) place {
		if node, ok := p.finder.NodeIndex(s.Node); ok {
			return place{s.Segment, p.node(node).Domain}
		}
		return place{segment: s.Segment}
	}
	var list []*job.Share
	workers := map[place]int{}
	spares := map[place]int{}
	inSegment := map[uint32]uint32{} // spares
	for i := range j.Alloc.Nodes {
		s := &j.Alloc.Nodes[i]
		switch at := placeOf(s); {
		case s.IsWorking():
			if workers[at]++; workers[at] == 1 {
				list = append(list, s)
			}
		case s.IsStandby():
			spares[at]++
			inSegment[s.Segment]++
		}
	}
	list = slices.DeleteFunc(list, func(s *job.Share) bool { return inSegment[s.Segment] >= j.Request.Recovery.SpareNodes })
	slices.SortStableFunc(list, func(a, b *job.Share) int {
		x, y := placeOf(a), placeOf(b)
		return workers[y]*(spares[x]+1) - workers[x]*(spares[y]+1)
	})
	return list
}
