package sched

import (
	"slices"

	"muster/job"
)

// Most jobs of a long queue are behind all planned starts that a plan gives, and find nothing free.
// What is said to one of them is then said to all of its class in a partition (settled). For most
// classes it is found out from a few numbers that are kept with them (nothingFree), and a job is
// answered without a look at its record.

// lane is a class in one of its partitions: what is asked for each waiting job. It fits into 64 bytes, which
// are fetched at once.
type lane struct {
	of       *shape
	answer   []PendingReason // what those of the class are told once it is settled
	round    uint32          // of the plan that answer is of
	tried    uint32          // the last plan that had a trial of it
	limit    job.Minutes
	part     int16 // place in view.Partitions, -1 if it is not there
	open     bool  // it lets in whoever asks for this
	guarded  bool  // it would be open, were it not for who asks
	settled  bool  // none of the class can start any more, nor have a planned start
	empty    bool  // no node has room for any part of its jobs
	measured bool
	length   uint8  // class of length in the balanced order, once it is measured
	rivalry  uint32 // its number; 0: not known
	*full           // nil: not worked out
}

// full is what it takes to see that no node has room for any part of a job. It lies together.
type full struct {
	common *trial          // outside of reservations
	where  *where          // nil: it takes more
	rows   []int           // see onSets
	said   []PendingReason // what is told then to those that wait behind others
	// unlicensed is told if their licences are in use, too; nil: they want none.
	unlicensed []PendingReason
	space      [4]int          // where rows lie
	lacks      []PendingReason // what a job that is held would lack besides
	fitted     uint64          // the moment at which that was so
}

// answer gives its verdict to a job that is held or behind all planned starts, or starts it. It is false
// if the job must be looked at in full.
func (c *cycle) answer(w *PendingJob, e *entry) bool {
	x := e.lane
	if x == nil || !c.letsIn(w, e) {
		return false
	}
	if !e.clear {
		return c.answerHeld(w, e)
	}
	if why := c.limited(w, e); why.Reason != job.ReasonNone {
		return c.answerLimited(w, e, why)
	}
	if c.mayPlan() && (!c.spent() || c.view.preempts() || c.isHead()) {
		return false
	}
	if !c.budget.SkipReasons && c.view.balanced() && len(c.balancing.skipped) < mostExpected {
		return false // it may be told when to expect its start
	}
	if x.round != c.round {
		c.begin(x)
	}
	if c.view.preempts() && c.preemptor.mayGainBy(w, e) {
		return false
	}
	if e.array || e.state != nil {
		return c.answerSeveral(w, e)
	}
	why := x.answer
	if !x.settled {
		starts := false
		if why, starts = c.try(w.Job, x); starts {
			return true
		}
	}
	if !c.budget.SkipReasons {
		c.verdict(Diagnosis{Job: e.id, Reasons: why})
	}
	return true
}

// answerHeld is answer for a job that something of its own holds.
func (c *cycle) answerHeld(w *PendingJob, e *entry) bool {
	k := w.Info
	if k == nil || k.Held == nil || k.Begin > c.now || k.Due || e.array || e.reserved || e.state != nil || len(w.Parts) > 0 {
		return false
	}
	whys := slices.Clip(k.Held)
	if why := c.limited(w, e); why.Reason != job.ReasonNone {
		whys = append(whys, why)
	}
	c.tellHeld(w, e, whys...)
	return true
}

// answerLimited is answer for a job that a limit holds.
func (c *cycle) answerLimited(w *PendingJob, e *entry, why PendingReason) bool {
	if e.array || e.state != nil || c.promises != nil && c.promises.find(e.id) != nil {
		return false
	}
	c.waitsUnderLimits(true, nil)
	c.tellHeld(w, e, why)
	return true
}

// tellHeld tells a job what holds it, and what it would lack besides.
func (c *cycle) tellHeld(w *PendingJob, e *entry, whys ...PendingReason) {
	if c.budget.SkipReasons {
		return
	}
	x := e.lane
	if x.round != c.round {
		c.begin(x)
	}
	lacks := x.answer
	switch {
	case !x.empty && x.fitted == c.moment():
		lacks = x.lacks
	case !x.empty:
		lacks = c.wouldLack(w, e.part(), nil)
		x.lacks, x.fitted = lacks, c.moment()
	case lacks[0].Reason == job.ReasonPriority:
		lacks = lacks[1:]
	}
	c.verdict(Diagnosis{Job: e.id, Reasons: slices.Concat(whys, lacks)})
}

// moment is another number whenever something was given away or back, in any plan.
func (f *finder) moment() uint64 { return uint64(f.round)<<32 | uint64(uint32(f.taken)) }

// limited is barred for an entry. Most need no look at their records.
func (c *cycle) limited(w *PendingJob, e *entry) PendingReason {
	if c.ledger == nil || c.ledger.QuickCheck(c.scopes[e.in], e.payer, &e.MinUsage, e.lane.limit) {
		return PendingReason{}
	}
	return c.barred(w, c.view.Partitions[e.in].Partition, e.lane.limit)
}

// lets tells whether the limits of accounts and QOS let a job start.
func (c *cycle) lets(w *PendingJob, e *entry) bool { return c.limited(w, e).Reason == job.ReasonNone }

// answerSeveral is answer for tasks of an array and jobs of several partitions, as far as no task
// has started and no partition has promised anything.
func (c *cycle) answerSeveral(w *PendingJob, e *entry) bool {
	x, s := e.lane, e.state
	if !x.settled || c.haveOwn() || w.Throttle != 0 && w.Active >= w.Throttle {
		return false
	}
	v := Diagnosis{Job: w.ID}
	if !c.budget.SkipReasons {
		v.Reasons = x.answer
	}
	switch {
	case s == nil:
		c.verdict(v)
	case s.tasks > 0 || s.planned != nil:
		return false
	default:
		c.lookedIn(s, v, false)
	}
	return true
}

// begin readies a lane for a plan, and settles it if no node has room for a part of its jobs.
func (c *cycle) begin(x *lane) {
	x.round, x.settled, x.empty, x.answer = c.round, false, false, nil
	if x.full == nil {
		x.full = c.fullFor(c.trialIn(x.of, x.of.class, int(x.part), nil))
	}
	told := x.tried == c.round && x.common.round == c.round && x.common.short != nil // jobs ahead of it, of what there was then
	if !told && x.where != nil && c.nothingFree(x) {
		x.answer = x.said
		x.settled = c.budget.SkipReasons || slices.Contains(c.reasons.waited, &c.view.Partitions[x.part])
		if x.unlicensed != nil {
			if _, licensed := c.licensesAt(x.common, c.now, endOf(c.now, x.limit)); !licensed {
				x.settled, x.answer = true, x.unlicensed
			}
		}
		if x.empty = x.settled || x.unlicensed == nil; x.settled {
			return
		}
	}
	x.common.renew(c.finder)
}

// nothingFree tells whether the grid leaves no node to a lane now, whoever asks.
func (c *cycle) nothingFree(x *lane) bool {
	columns := c.grid.until(endOf(c.now, x.limit))
	return c.view.PreemptSuspended == 0 && !c.grid.now.any(x.where, x.rows, columns) && (len(c.setAside) == 0 || !c.grid.aside.any(x.where, x.rows, columns)) && !c.haveOwn()
}

// fullFor gathers what tells that nothing is free for a trial. It takes more where a job may do
// with less than it asks for, or share cores.
func (c *cycle) fullFor(t *trial) *full {
	if t.rows == nil || len(t.absent) > 0 || c.never(t) != nil || t.shortest != 0 || t.need.MaxCoreSharers > 0 || t.class.Request.Reservation != "" {
		return &full{common: t}
	}
	words := t.inWords(0, 0)
	out := &full{common: t, where: t.where, said: words.behind}
	out.rows = append(out.space[:0], t.rows...)
	if len(t.class.Licenses.List) > 0 {
		out.unlicensed = append([]PendingReason{t.unlicensed()}, words.alone...)
	}
	return out
}

// try starts a job of a lane or says why it does not start, and settles the lane if that holds for
// all of its jobs.
func (c *cycle) try(j *job.Job, x *lane) (whys []PendingReason, started bool) {
	t := x.common
	if !t.failed {
		why, starts := c.start(j, job.NoTask, t, nil)
		switch {
		case starts:
			return nil, true
		case why.Reason != job.ReasonNone:
			return []PendingReason{why}, false
		}
	}
	if c.budget.SkipReasons {
		x.settled = true
		return nil, false
	}
	x.answer = c.reasons.why(t, false)
	x.settled = t.behind != nil || t.hopeless != nil || x.answer[0].Reason != job.ReasonResources // else it is the first in its partition
	return x.answer, false
}

// fetchedAhead is for how many entries fetch is called at a time.
const fetchedAhead = 128

// fetch reads what the answers to some entries will need, so that it is in the processor's cache then. It decides nothing.
// In short loops the processor waits for many reads from memory at once, where answer would wait for each.
func (c *cycle) fetch(list []entry) {
	sum, limited := 0, len(c.limitTurns.noted) > c.planned+len(c.plan.Diagnoses)/8 // limits hold many
	fulls, records := make([]*full, 0, fetchedAhead), make([]*PendingJob, 0, fetchedAhead)
	for i := range list {
		if x := list[i].lane; x != nil {
			sum += int(x.round)
		}
	}
	for i := range list {
		e := &list[i]
		if x := e.lane; x != nil && x.round != c.round && x.full != nil {
			fulls = append(fulls, x.full)
		}
		if limited || !e.clear || e.array || e.state != nil {
			records = append(records, &c.view.Pending[e.at])
		}
	}
	for _, x := range fulls {
		sum += len(x.rows) + x.space[0]
	}
	for _, w := range records {
		sum += int(w.Active + w.Throttle)
	}
	for _, w := range records {
		if w.Info != nil {
			sum += len(w.Info.Held) + int(w.Info.Least.CPUs) + len(w.Info.Least.Others)
		}
	}
	c.fetched = sum
}
