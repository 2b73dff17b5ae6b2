package job

import "muster/internal/wire"

// WaitTimes breaks down by cause the seconds that an eligible job was pending.
type WaitTimes struct {
	Priority    uint32 // jobs with higher priority went first
	Resources   uint32 // the required resources were busy
	Unavailable uint32 // required nodes, partitions or reservations were out of service
	Limits      uint32 // association, QOS or partition limits, or the array throttle
	// LastReason is the most recent pending reason other than Priority and Resources, whether or
	// not the job was eligible at the time.
	LastReason Reason
}

// Code implements wire.Message.
func (w *WaitTimes) Code(c *wire.Coder) {
	wire.Uint(c, 1, &w.Priority)
	wire.Uint(c, 2, &w.Resources)
	wire.Uint(c, 3, &w.Unavailable)
	wire.Uint(c, 4, &w.Limits)
	wire.Uint(c, 5, &w.LastReason)
}

// RecordReason updates LastReason with the job's current pending reason.
func (w *WaitTimes) RecordReason(r Reason) {
	if r != ReasonNone && r != ReasonPriority && r != ReasonResources {
		w.LastReason = r
	}
}

// Add attributes seconds of pending time to the cause that r belongs to. Reasons that make a job
// ineligible are ignored.
func (w *WaitTimes) Add(r Reason, seconds uint32) {
	switch r {
	case ReasonNone, ReasonDependency, ReasonDependencyNeverSatisfied, ReasonBeginTime,
		ReasonJobHeldUser, ReasonJobHeldAdmin, ReasonJobLaunchFailure:
	case ReasonPriority:
		w.Priority += seconds
	case ReasonResources, ReasonLicenses:
		w.Resources += seconds
	case ReasonReqNodeNotAvail, ReasonNodeDown, ReasonPartitionDown, ReasonPartitionInactive,
		ReasonReservation, ReasonReservationDeleted, ReasonReservationInvalid, ReasonCleaning:
		w.Unavailable += seconds
	default:
		w.Limits += seconds
	}
}
