package api

import (
	"muster/internal/wire"
	"muster/job"
)

// WhyRequest asks why a job is pending (muster why).
type WhyRequest struct{ Job JobRef }

// Code implements wire.Message.
func (r *WhyRequest) Code(w *wire.Coder) { wire.Struct(w, 1, &r.Job) }

// WhyReply is the scheduler's explanation for a pending job. Unknown times are 0.
type WhyReply struct {
	Job         string // job ID as squeue prints it
	State       job.State
	Reasons     []WhyReason // the decisive reason comes first
	Ahead       uint32      // number of jobs ahead in the queue
	Planned     job.Time
	Nodes       string          // hostlist of the planned nodes
	Blockers    []WhyBlocker    // jobs ahead that take nodes this job could use
	Suggestions []WhySuggestion // changes that would each let the job start sooner
	Zone        string          // the cluster's IANA time zone
}

// Code implements wire.Message.
func (r *WhyReply) Code(w *wire.Coder) {
	w.String(1, &r.Job)
	wire.Uint(w, 2, &r.State)
	wire.Slice(w, 3, &r.Reasons)
	wire.Uint(w, 4, &r.Ahead)
	wire.Int(w, 5, &r.Planned)
	w.String(6, &r.Nodes)
	wire.Slice(w, 7, &r.Blockers)
	wire.Slice(w, 8, &r.Suggestions)
	w.String(9, &r.Zone)
}

// WhyReason is one constraint that keeps a job pending.
type WhyReason struct {
	Reason job.Reason
	Detail string
}

// Code implements wire.Message.
func (r *WhyReason) Code(w *wire.Coder) {
	wire.Uint(w, 1, &r.Reason)
	w.String(2, &r.Detail)
}

// WhyBlocker is a job that is scheduled first on some of the nodes that the pending job could use.
type WhyBlocker struct {
	Job   job.ID
	Start job.Time
	Nodes uint32
}

// Code implements wire.Message.
func (b *WhyBlocker) Code(w *wire.Coder) {
	wire.Uint(w, 1, &b.Job)
	wire.Int(w, 2, &b.Start)
	wire.Uint(w, 3, &b.Nodes)
}

// WhySuggestion is a change to a job's request and the start time that it would give.
type WhySuggestion struct {
	Change string
	Start  job.Time
}

// Code implements wire.Message.
func (c *WhySuggestion) Code(w *wire.Coder) {
	w.String(1, &c.Change)
	wire.Int(w, 2, &c.Start)
}
