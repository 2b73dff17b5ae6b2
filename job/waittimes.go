package job

// WaitTimes breaks down by cause the seconds that an eligible job was pending.
type WaitTimes struct {
	Priority    uint32 `wire:"1"` // jobs with higher priority went first
	Resources   uint32 `wire:"2"` // the required resources were busy
	Unavailable uint32 `wire:"3"` // required nodes, partitions or reservations were out of service
	Limits      uint32 `wire:"4"` // association, QOS or partition limits, or the array throttle
	// LastReason is the most recent pending reason other than Priority and Resources, whether or
	// not the job was eligible at the time.
	LastReason Reason `wire:"5"`
}

// RecordReason sets LastReason to r, unless r is None, Priority or Resources.
func (w *WaitTimes) RecordReason(r Reason) {
	if r != ReasonNone && r != ReasonPriority && r != ReasonResources {
		w.LastReason = r
	}
}

// WaitCause is a group of pending reasons, for which WaitTimes has a field.
type WaitCause uint8

// Causes of waits.
const (
	WaitIneligible WaitCause = iota // the job is held, or waits for another job or a time
	WaitPriority
	WaitResources
	WaitUnavailable
	WaitLimits
)

// WaitCause returns the group of a pending reason.
func (r Reason) WaitCause() WaitCause {
	switch r {
	case ReasonNone, ReasonDependency, ReasonDependencyNeverSatisfied, ReasonBeginTime,
		ReasonJobHeldUser, ReasonJobHeldAdmin, ReasonJobLaunchFailure, ReasonJobHoldMaxRequeue:
		return WaitIneligible
	case ReasonPriority:
		return WaitPriority
	case ReasonResources, ReasonLicenses:
		return WaitResources
	case ReasonReqNodeNotAvail, ReasonNodeDown, ReasonPartitionDown, ReasonPartitionInactive,
		ReasonReservation, ReasonReservationDeleted, ReasonReservationInvalid, ReasonCleaning:
		return WaitUnavailable
	}
	return WaitLimits
}

// Add attributes seconds of pending time to the cause that r belongs to. Reasons that make a job
// ineligible are ignored.
func (w *WaitTimes) Add(r Reason, seconds uint32) {
	switch r.WaitCause() {
	case WaitPriority:
		w.Priority += seconds
	case WaitResources:
		w.Resources += seconds
	case WaitUnavailable:
		w.Unavailable += seconds
	case WaitLimits:
		w.Limits += seconds
	}
}
