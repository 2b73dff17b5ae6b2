package job

// RequeueFlags are the flags by which Slurm shows that an ended job will return to the queue; see Ending.Flags.
const RequeueFlags = Requeued | RequeueHold | SpecialExit

// AttemptSettings holds the updatable settings that an attempt ran with.
type AttemptSettings struct {
	Request Request `wire:"1"`
	Account string  `wire:"2"`
	QOS     string  `wire:"3"`
	Limit   Minutes `wire:"4"`
}

// IsRequeuing reports whether the job's attempt has ended and the job will be pending once it is
// cleaned up. As in Slurm, commands already treat such a job as pending.
func (j *Job) IsRequeuing() bool { return j.State.HasEnded() && j.Flags&RequeueFlags != 0 }

// WillBeExpedited reports whether a requeuing job will lead the queue once it is cleaned up. That
// requires --requeue=expedite or a recovery in place, and also a failed node, so that users cannot
// trigger it. A job that has saved in time to leave a degraded node also qualifies.
// An update forfeits it, or a job could grow at the head of the queue.
func (j *Job) WillBeExpedited() bool {
	lostNode := j.State == NodeFail && j.Attempt.Result.FailedNode != ""
	isRequested := j.Request.Expedite || j.NodeFailAction().IsInPlace()
	hasMoved := j.Attempt.Ending.Cause == CauseDrain && j.IsMoving(j.RunEnd())
	return (lostNode && isRequested || hasMoved) && j.Flags&RequeueFlags == Requeued && !j.Hold.IsHeld() && j.Attempt.Settings == nil
}

// AsPending returns a copy of a requeuing job that is pending, and held if the requeue will hold
// it. The copy still has the allocation that is being cleaned up, so it must not be stored. Any
// other job is returned unchanged.
func (j *Job) AsPending() *Job {
	if !j.IsRequeuing() {
		return j
	}
	pending := *j
	pending.State = Pending
	pending.Flags &= Completing | StageOut | SpecialExit
	if j.Flags&(RequeueHold|SpecialExit) != 0 {
		pending.Hold = max(j.Hold, HeldByUser)
		pending.Priority = 0
	}
	return &pending
}

// AsRun returns the job without the updates that it received while requeuing, which apply only to
// its next attempt. Accounting uses this view.
func (j *Job) AsRun() *Job {
	ran := j.Attempt.Settings
	if ran == nil {
		return j
	}
	original := *j
	original.Attempt.Settings = nil
	original.Request = &ran.Request
	original.Account = ran.Account
	original.QOS = ran.QOS
	original.Times.Limit = ran.Limit
	original.Deps = nil
	original.AnyDep = false
	return &original
}
