package sched

import (
	"fmt"
	"slices"

	"muster/accounting"
	"muster/job"
	"muster/sched/limits"
)

// Jobs compete for what a limit of their association or QOS leaves as they do for nodes. So a waiting job keeps
// its turn under its limits: one behind it under the same limit starts only if it ends before the first can start,
// or fits beside it then (as in EASY). A plan only notes who waits; all else is worked out when somebody behind
// is about to start.

// mostLimitTurns is how many jobs keep a turn under one limit: each start under it is held against them all.
const mostLimitTurns = 16

// limitTurns is what a cycle knows of turns under limits.
type limitTurns struct {
	noted  []limitWaiter // in the order of the queue
	queued int           // how many of them are in queues
	queues map[int]*limitQueue
	taken  map[turnOwner]bool
	empty  map[*trial]*spot             // see onEmptyNodes
	told   map[payerTrial]PendingReason // to jobs that were out of turn
	kept   map[limits.Subject]bool      // see planUnderLimit
}

// limitWaiter is a waiting job that may keep a turn.
type limitWaiter struct {
	*entry
	held   bool         // by a limit; else it waits for nodes
	judged bool         // turn is worked out
	found  []limits.Run // the room that a limit has refused it; nil if none was looked for
	turn   *limitTurn   // nil: it keeps none
}

// limitQueue are the jobs that wait under the limits on one count.
type limitQueue struct {
	turns  []*limitTurn
	others []int // places in noted of those that were not looked at yet
}

// turnOwner has one turn. Of each payer's jobs in a partition the first that a limit holds keeps one, and the
// first that waits for nodes.
type turnOwner struct {
	payer limits.Subject
	part  int
	held  bool
}

// payerTrial are jobs that ask for the same under the same limits.
type payerTrial struct {
	payer limits.Subject
	trial *trial
}

// limitTurn is what a waiting job will need of its limits.
type limitTurn struct {
	*entry
	wants    *limits.Demand
	from     job.Time         // it does not start before
	saves    bool             // it waits for a budget, and keeps its turn under no other limit
	forecast *limits.Forecast // nil: not needed yet
}

// waitsUnderLimits notes that the job which is looked at waits, for a limit (held) or for nodes.
func (c *cycle) waitsUnderLimits(held bool, found []limits.Run) {
	if c.ledger != nil && c.ledger.Rules.Limits && c.notedNow() == nil {
		c.limitTurns.noted = append(c.limitTurns.noted, limitWaiter{entry: c.balancing.looking, held: held, found: found})
	}
}

// notedNow is the note of the job that is looked at; nil if there is none.
func (c *cycle) notedNow() *limitWaiter {
	if list := c.limitTurns.noted; len(list) > 0 && list[len(list)-1].entry == c.balancing.looking {
		return &list[len(list)-1]
	}
	return nil
}

// charge counts the start of a job, which has a run for each component, against its limits; or says why they do
// not let it start. t is its trial if it has only one.
func (c *cycle) charge(runs []limits.Run, t *trial) PendingReason {
	if no := c.ledger.CheckStarts(runs); no.Refused() {
		c.waitsUnderLimits(true, runs)
		return PendingReason(no)
	}
	why := c.outOfLimitTurn(runs)
	if why.Reason == job.ReasonNone {
		why = c.preemptor.takesLimitOfCleared(runs)
	}
	if why.Reason != job.ReasonNone {
		put(&c.limitTurns.told, payerTrial{limits.SubjectOf(runs[0].Job), t}, why)
		return why
	}
	if x := &c.limitTurns; c.notedNow() != nil { // other room was refused to it before
		x.noted = x.noted[:len(x.noted)-1]
	}
	for _, r := range runs {
		c.ledger.RecordStart(r.Job, r.Alloc, r.Limit)
	}
	return PendingReason{}
}

// toldOutOfTurn is the reason of a job like this one that was out of turn. It spares thousands of them the search.
func (c *cycle) toldOutOfTurn(j *job.Job, t *trial) (why PendingReason, told bool) {
	if c.limitTurns.told != nil && j.Request.Timing.Deadline == 0 {
		why, told = c.limitTurns.told[payerTrial{limits.SubjectOf(j), t}]
	}
	return why, told
}

// outOfLimitTurn is the reason of the job that is looked at, if its start would delay one ahead of it under a limit.
func (c *cycle) outOfLimitTurn(runs []limits.Run) PendingReason {
	if len(c.limitTurns.noted) == 0 {
		return PendingReason{}
	}
	start := c.ledger.NewDemand(runs)
	for _, r := range runs {
		for _, count := range c.sharedBy(r.Job, nil, r.Alloc.Partition) {
			for _, turn := range c.turnsUnder(count) {
				if no := c.delays(turn, start); no.Refused() {
					return PendingReason{no.Reason, fmt.Sprintf("it would delay job %d, which is ahead of it under the same limit (by then, with this job: %s)",
						turn.wants.Runs[0].Job.ID, no.Detail)}
				}
			}
		}
	}
	return PendingReason{}
}

// delays tells by which limit a start would delay the job of a turn.
func (c *cycle) delays(turn *limitTurn, start *limits.Demand) accounting.Refusal {
	if turn.at == c.balancing.looking.at || turn.state != nil && turn.state.started {
		return accounting.Refusal{}
	}
	if no := c.ledger.CheckBudget(start, turn.wants); no.Refused() || turn.saves {
		return no
	}
	if turn.forecast == nil {
		if c.ledger.AllowsAfter(turn.wants, start) {
			return accounting.Refusal{}
		}
		turn.forecast = c.ledger.Forecast(turn.wants.Runs, turn.from, c.endings)
	}
	return turn.forecast.DelayedBy(start.Runs)
}

// sharedBy names the counts that limit a job in a partition. Its payer may be nil.
func (c *cycle) sharedBy(j *job.Job, payer *limits.Subject, partition string) []int {
	if payer == nil {
		own := limits.SubjectOf(j)
		payer = &own
	}
	return c.ledger.SharedBuckets(payer, partition)
}

// turnsUnder lists the turns that are kept so far under the limits on a count.
func (c *cycle) turnsUnder(count int) []*limitTurn {
	x := &c.limitTurns
	for ; x.queued < len(x.noted) && x.noted[x.queued].entry != c.balancing.looking; x.queued++ {
		c.enqueue(x.queued)
	}
	q := x.queues[count]
	if q == nil {
		return nil
	}
	for ; len(q.others) > 0 && len(q.turns) < mostLimitTurns; q.others = q.others[1:] {
		w := &x.noted[q.others[0]]
		if !w.judged {
			w.judged, w.turn = true, c.turnOf(w)
		}
		if w.turn != nil {
			q.turns = append(q.turns, w.turn)
		}
	}
	return q.turns
}

// enqueue puts a noted job into the queues of its limits.
func (c *cycle) enqueue(place int) {
	x := &c.limitTurns
	for w, part := range c.components(x.noted[place].entry) {
		if part < 0 {
			continue
		}
		for _, count := range c.sharedBy(w.Job, w.payer(), c.view.Partitions[part].Name) {
			q := x.queues[count]
			if q == nil {
				q = &limitQueue{}
				put(&x.queues, count, q)
			}
			q.others = append(q.others, place)
		}
	}
}

// turnOf works out the turn of a waiting job; nil if it keeps none.
func (c *cycle) turnOf(w *limitWaiter) *limitTurn {
	j := c.view.Pending[w.at].Job
	owner := turnOwner{limits.SubjectOf(j), w.part(), w.held}
	if c.limitTurns.taken[owner] {
		return nil
	}
	wants := c.wants(w.entry, w.found)
	if wants == nil {
		return nil
	}
	put(&c.limitTurns.taken, owner, true)
	turn := &limitTurn{entry: w.entry, wants: c.ledger.NewDemand(wants), from: c.now, saves: c.ledger.AwaitsDecay(wants)}
	// Others may use the limit until its planned start only if that outlives their doing so (planUnderLimit).
	if old, next := c.committed(j.ID), c.promiseOf(j.ID); old != nil && next != nil && w.state == nil && len(wants) == 1 {
		turn.from = max(c.now, min(old.Start, next.Start))
	}
	return turn
}

// committed is the promise that the view has for a job; nil if none.
func (c *cycle) committed(id job.ID) *Promise {
	if c.promises != nil { // a quick plan has none
		if p := c.promises.find(id); p != nil {
			return p.Promise
		}
		return nil
	}
	if i := slices.IndexFunc(c.view.Promises, func(p Promise) bool { return p.Job == id }); i >= 0 {
		return &c.view.Promises[i]
	}
	return nil
}

// promiseOf is the promise that a job has after it was looked at; nil if none.
func (c *cycle) promiseOf(id job.ID) *Promise {
	if c.budget.Quick {
		return c.committed(id)
	}
	if p, ok := c.given[id]; ok {
		return &p
	}
	return nil
}

// planUnderLimit keeps a planned start for a job that had one and is now held by a limit, from when that will
// let it. Else others would take its nodes whenever the limit is full, and the limit whenever the nodes are.
// Only the first such job of a payer gets one, since the forecast knows nothing of other planned starts.
func (c *cycle) planUnderLimit(w *PendingJob, e *entry, p *pin, v *Diagnosis) {
	x, noted := &c.limitTurns, c.notedNow()
	if noted == nil || !noted.held || e.state != nil || c.promises == nil {
		return
	}
	old, payer := c.promises.find(w.Job.ID), limits.SubjectOf(w.Job)
	if old == nil || old.started || x.kept[payer] || !c.mayPlan() || old.isSpent(w.Job) {
		return
	}
	wants := c.wants(e, noted.found)
	if wants == nil || c.ledger.AwaitsDecay(wants) {
		return
	}
	put(&x.kept, payer, true)
	t := c.trialButForLimits(w, e.part())
	s, ok := c.roomFrom(second(c.ledger.Forecast(wants, c.now, c.endings).Start), t, p)
	if ok {
		c.keepRoom(waiter{job: w.Job, task: old.Task, trial: t, pin: p}, &s, v)
	}
}

// roomFrom is the room of a promise if that begins no sooner than some later time, else the soonest from then on.
func (c *cycle) roomFrom(from job.Time, t *trial, p *pin) (spot, bool) {
	switch {
	case p != nil && p.start > c.now && p.start >= from && c.free(p.trials[0], &p.kept[0]):
		return p.kept[0], true
	case from <= c.now || from >= c.horizon() || c.spent():
		return spot{}, false
	}
	return c.notBefore(t, from, t.before)
}

// put sets an entry of a map that is made when it is first needed.
func put[K comparable, V any](m *map[K]V, key K, value V) {
	if *m == nil {
		*m = map[K]V{}
	}
	(*m)[key] = value
}
