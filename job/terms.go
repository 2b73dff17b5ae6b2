package job

import (
	"bytes"

	"muster/internal/wire"
)

// MayChangeWhileRunning reports whether the request of a job that has started may be replaced by next.
// A job keeps the terms under which it started, so every field that is not named here is fixed, for
// operators too.
//
// Before you add a field, make sure that changing it lets no job escape reclaim, preemption, a limit or
// a charge. If it would, keep the value at the start in the Allocation, as for Requeue.
func (q *Request) MayChangeWhileRunning(next *Request, byOperator bool) bool {
	allowed := *q
	allowed.Name = next.Name
	allowed.Comment = next.Comment
	allowed.Extra = next.Extra
	allowed.Mail = next.Mail
	allowed.Requeue = next.Requeue // see Allocation.Requeueable
	allowed.IsRequeueExplicit = next.IsRequeueExplicit

	// These take effect when the job is pending again.
	allowed.Nice = next.Nice
	allowed.Placement.Switches = next.Placement.Switches
	allowed.Placement.SwitchWait = next.Placement.SwitchWait

	if byOperator || next.Licenses == "" {
		allowed.Licenses = next.Licenses
	}
	if byOperator {
		allowed.AdminComment = next.AdminComment
		allowed.SitePriority = next.SitePriority
	}
	return bytes.Equal(wire.Encode(nil, &allowed), wire.Encode(nil, next))
}

// IsRequeueable reports whether the job may be requeued automatically.
func (q *Request) IsRequeueable() bool { return q.Requeue && !q.Interactive }

// IsLimitPaused reports whether the job is suspended and its time limit does not run meanwhile.
func (j *Job) IsLimitPaused() bool { return j.State == Suspended && !j.Alloc.SuspendedByUser }
