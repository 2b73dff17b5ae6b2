package sched

import (
	"muster/internal/bitset"
	"muster/job"
	"muster/sched/limits"
)

// cycle is one run of the planner: what it has decided so far, and the room that is left.
type cycle struct {
	*finder
	plan          *Plan
	ledger        *limits.Tracker       // nil: none are enforced
	minBilling    map[billingKey]uint64 // cache of checkMinimum
	reasons       reasons
	planned       int // waiting jobs that were given a planned start
	balancing     balancing
	promises      *promises // nil: the view has none
	given         map[job.ID]Promise
	preemptor     preemptor
	tentative     bool   // the job that is looked at gets no promise, see skipsTheQueue
	further       []spot // planned for the tasks behind the first, of the array that is looked at
	turns         []turn
	limitTurns    limitTurns
	plannedLimits plannedLimits
	throttles     throttles
	socketClaims  map[int][]socketClaim // by node
	keptOff       *socketClaim          // what has refused the job that is looked at its last start; nil: none has
	admitted      []bitset.Set          // payers by partition, see letsIn
	drawing       bool                  // the queue may have entries inMagnets
	drawn         map[int32]*several    // what magnetic reservations have started, by place in view.Waiting
	listed
}

// finish completes the plan and leaves the working memory to the next one.
func (c *cycle) finish() {
	c.plan.Steps = c.steps
	c.giveBack()
	c.Cache.cycle = c
}

// verdict notes what holds a job. A silent plan says only when one is to start.
func (c *cycle) verdict(v Diagnosis) {
	if !c.budget.SkipReasons || v.Planned != 0 {
		c.plan.Diagnoses = append(c.plan.Diagnoses, v)
	}
}

func newCycle(v *View, now job.Time, b Budget) *cycle { return newCycleWith(&Cache{}, v, now, b) }

func newCycleWith(m *Cache, v *View, now job.Time, b Budget) *cycle {
	v = v.withParkedEnds(now)
	f := newFinder(m, v, now, b)
	if m.given == nil {
		m.given = map[job.ID]Promise{}
	}
	clear(m.given)
	f.promising, f.firsts, f.spots = f.promising[:0], f.firsts[:0], f.spots[:0]
	f.headed, f.heads = cleared(f.headed, len(v.Partitions)), f.heads[:0]
	c := m.cycle
	if m.cycle = nil; c == nil {
		c = &cycle{}
	}
	*c = cycle{finder: f, plan: m.newPlan(b), reasons: reasons{finder: f}, given: m.given, limitTurns: limitTurns{noted: c.limitTurns.noted[:0]}}
	f.holdings.plan = c.plan
	c.preemptor.cycle = c
	if v.Limits != nil {
		c.ledger = v.Limits.Begin(now)
		c.scopes = c.scopes[:0]
		for _, p := range v.Partitions {
			c.scopes = append(c.scopes, c.ledger.ScopeOf(p.Name))
		}
	}
	return c
}
