package sched

import (
	"muster/job"
	"muster/sched/view"
)

// Explanation is a placeholder.
type Explanation struct {
	Diagnosis
	Ahead  int
	Before []Before
	Sooner []Change
}

type Before struct {
	Job   job.ID
	Start job.Time
	Nodes int
}

type Change struct {
	What  string
	Start job.Time
}

func Explain(v *view.View, now job.Time, b Budget, id job.ID) (*Explanation, bool) {
	c := newCycle(&Cache{}, v, now, b)
	first, last := c.entriesOf(id)
	if first < 0 {
		return nil, false
	}
	c.run(c.queue[:last+1])
	x := &Explanation{Ahead: first, Diagnosis: Diagnosis{Job: id, Planned: now, Reasons: []job.PendingReason{job.ReasonNone.With("it will start in the next scheduling cycle")}}}
	if d := c.plan.diagnosisOf(c.view.Pending[c.queue[first].Index].Summary.ID); d != nil {
		x.Diagnosis = *d
	}
	return x, true
}
