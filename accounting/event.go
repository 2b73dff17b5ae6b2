package accounting

import (
	"muster/internal/wire"
	"muster/job"
)

// Event is a closed time interval during which a node's state and size, or a reservation, did not
// change. Together with job records, events yield the cluster's capacity and utilization
// (sreport(1), Utilization).
type Event struct {
	Kind     EventKind
	Name     string // node or reservation name
	From, To job.Time
	Reason   string // why the node was out of service
	User     string // user who took the node out of service, if any
	TRES     TRESList
	Nodes    []string // reserved nodes
	Maint    bool     // the reservation has the MAINT flag
}

// EventKind is the node state or reservation that an event records. The numeric values are
// persisted.
type EventKind uint8

// Event kinds.
const (
	NodeInService EventKind = iota + 1
	NodeDown                // down, failed, lost, or registered with too few resources
	NodeDrained             // drained on request, whether or not jobs were still running
	Reserved
)

// String returns the upper-case name of the kind.
func (k EventKind) String() string {
	switch k {
	case NodeInService:
		return "UP"
	case NodeDown:
		return "DOWN"
	case NodeDrained:
		return "DRAIN"
	case Reserved:
		return "RESERVED"
	}
	return "UNKNOWN"
}

// Code implements wire.Message.
func (e *Event) Code(c *wire.Coder) {
	wire.Uint(c, 1, &e.Kind)
	c.String(2, &e.Name)
	wire.Int(c, 3, &e.From)
	wire.Int(c, 4, &e.To)
	c.String(5, &e.Reason)
	c.String(6, &e.User)
	e.TRES.code(c, 7)
	wire.Texts(c, 8, &e.Nodes)
	c.Bool(9, &e.Maint)
}

// Record is one numbered entry of the outbox and the ledger: a finished job attempt, an event, an
// audit record or a correction. Exactly one field is set.
type Record struct {
	Job   *job.Job
	Event *Event
	Audit *Audit

	Correction *Correction

	// A purged record (see Retention.Reduce) keeps one of the following.
	UsageOnly *job.Job // the job fields that usage rollups need
	PurgedEnd job.Time // end time of a fully purged record
}

// IsValid reports whether exactly one field is set.
func (r *Record) IsValid() bool {
	n := 0
	for _, set := range []bool{r.Job != nil, r.Event != nil, r.Audit != nil, r.Correction != nil, r.UsageOnly != nil, r.PurgedEnd != 0} {
		if set {
			n++
		}
	}
	return n == 1
}

// End returns the time at which the recorded job, event or change ended.
func (r *Record) End() job.Time {
	switch {
	case r.Event != nil:
		return r.Event.To
	case r.Audit != nil:
		return r.Audit.At
	case r.Correction != nil:
		return r.Correction.At
	case r.PurgedEnd != 0:
		return r.PurgedEnd
	}
	return r.JobForUsage().Times.End
}

// JobForUsage returns the record's job, complete or reduced to its usage fields, or nil if the
// record is not about a job.
func (r *Record) JobForUsage() *job.Job {
	if r.Job != nil {
		return r.Job
	}
	return r.UsageOnly
}

// Code implements wire.Message.
func (r *Record) Code(c *wire.Coder) {
	wire.Pointer(c, 1, &r.Job)
	wire.Pointer(c, 2, &r.Event)
	wire.Pointer(c, 3, &r.Audit)
	wire.Pointer(c, 4, &r.UsageOnly)
	wire.Int(c, 5, &r.PurgedEnd)
	wire.Pointer(c, 6, &r.Correction)
}
