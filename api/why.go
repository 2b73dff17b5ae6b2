package api

import "muster/job"

// WhyRequest asks why a job is pending (muster why).
type WhyRequest struct {
	Job JobRef `wire:"1"`
}

// WhyReply is the scheduler's explanation for a pending job. Unknown times are 0.
type WhyReply struct {
	Job         string          `wire:"1"` // job ID as squeue prints it
	State       job.State       `wire:"2"`
	Reasons     []WhyReason     `wire:"3"` // the decisive reason comes first
	Ahead       uint32          `wire:"4"` // number of jobs ahead in the queue
	Planned     job.Time        `wire:"5"`
	Nodes       string          `wire:"6"` // hostlist of the planned nodes
	Blockers    []WhyBlocker    `wire:"7"` // jobs ahead that take nodes this job could use
	Suggestions []WhySuggestion `wire:"8"` // changes that would each let the job start sooner
	Zone        string          `wire:"9"` // the cluster's IANA time zone
}

// WhyReason is one constraint that keeps a job pending.
type WhyReason struct {
	Reason job.Reason `wire:"1"`
	Detail string     `wire:"2"`
}

// WhyBlocker is a job that is scheduled first on some of the nodes that the pending job could use.
type WhyBlocker struct {
	Job   job.ID   `wire:"1"`
	Start job.Time `wire:"2"`
	Nodes uint32   `wire:"3"`
}

// WhySuggestion is a change to a job's request and the start time that it would give.
type WhySuggestion struct {
	Change string   `wire:"1"`
	Start  job.Time `wire:"2"`
}
