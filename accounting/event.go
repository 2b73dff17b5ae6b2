package accounting

import (
	"muster/health"
	"muster/job"
)

// Event is a closed time interval during which a node's state and size, or a reservation, did not
// change. Together with job records, events yield the cluster's capacity and utilization
// (sreport(1), Utilization).
type Event struct {
	Kind   EventKind `wire:"1"`
	Name   string    `wire:"2"` // node or reservation name
	From   job.Time  `wire:"3"`
	To     job.Time  `wire:"4"`
	Reason string    `wire:"5"` // why the node was out of service
	User   string    `wire:"6"` // user who took the node out of service, if any
	TRES   TRESList  `wire:"7"`
	Nodes  []string  `wire:"8"` // reserved nodes
	Maint  bool      `wire:"9"` // the reservation has the MAINT flag
	// IdleSpare is set if the node was in service, in a spare pool and without jobs.
	IdleSpare bool `wire:"116"`
	// Blocked is the part of TRES that health conditions kept from jobs while the node was in service.
	Blocked TRESList `wire:"80"`

	// The next three belong to an Overlap.
	OfJob       bool   `wire:"10,since=2"` // a job held TRES
	IsReversed  bool   `wire:"11,since=2"` // two other overlaps have both deducted TRES, so it is added again
	Reservation string `wire:"13,since=2"` // TRES is deducted from this reservation, and not from the node's own event

	GPUs []GPUTime `wire:"12,since=2"` // of GPUsSampled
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
	// NodeUnresponsive is the time from marking a node as not responding until it responded again.
	// It overlaps the node's other events.
	NodeUnresponsive
	// ControllersDown is a period without a leader. Name is the controller that was then elected, or
	// empty if the leader did not change.
	ControllersDown
	NodePoweredDown // by power saving, whatever its other state; counts as planned down
	// Overlap is a time in which resources of a node count twice in the other records, as when a job runs on a drained
	// node. They are deducted from the time in maintenance if Maint is set, and otherwise from the time down.
	Overlap // since version 2
	// GPUsSampled sums up the leader's samples of all GPUs.
	GPUsSampled // since version 2
)

// IsOutage reports whether events of the kind describe reliability rather than capacity.
func (k EventKind) IsOutage() bool { return k == NodeUnresponsive || k == ControllersDown }

// String returns the upper-case name of the kind.
func (k EventKind) String() string {
	switch k {
	case NodeInService:
		return "UP"
	case NodeDown:
		return "DOWN"
	case NodeDrained:
		return "DRAIN"
	case NodePoweredDown:
		return "POWERED_DOWN"
	case Reserved:
		return "RESERVED"
	case NodeUnresponsive:
		return "NOT_RESPONDING"
	case ControllersDown:
		return "CONTROLLERS_DOWN"
	case Overlap:
		return "OVERLAP"
	case GPUsSampled:
		return "GPUS_SAMPLED"
	}
	return "UNKNOWN"
}

// Record is one numbered entry of the outbox and the ledger: a finished job attempt, an event, an
// audit record, a correction, a health transition or an incident. Exactly one field is set.
type Record struct {
	Job   *job.Job `wire:"1"`
	Event *Event   `wire:"2"`
	Audit *Audit   `wire:"3"`

	Correction *Correction        `wire:"6"`
	Health     *health.Transition `wire:"7"`
	Incident   *job.Incident      `wire:"140"`

	// A purged record (see Retention.Reduce) keeps one of the following.
	UsageOnly *job.Job `wire:"4"` // the job fields that usage rollups need
	PurgedEnd job.Time `wire:"5"` // end time of a fully purged record
}

// IsValid reports whether exactly one field is set.
func (r *Record) IsValid() bool {
	n := 0
	for _, set := range []bool{r.Job != nil, r.Event != nil, r.Audit != nil, r.Correction != nil, r.Health != nil, r.Incident != nil, r.UsageOnly != nil, r.PurgedEnd != 0} {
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
	case r.Health != nil:
		return r.Health.At
	case r.Incident != nil:
		return r.Incident.At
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
