package job

// Rejections steers a job whose latest attempts nodes could not launch, for reasons of their own. It is immutable.
type Rejections struct {
	// Avoid lists nodes that the job does not get before AvoidUntil. An idle node that rejects jobs would otherwise
	// get all of them.
	Avoid      []string `wire:"1"`
	AvoidUntil Time     `wire:"3"`
	// RetryAt is the earliest start of the next attempt.
	RetryAt Time `wire:"2"`
	// Opinions lists, with repetitions, the nodes whose inconclusive failures count against the job.
	Opinions []string `wire:"5"`
}

// AvoidedNodes returns Rejections.Avoid, or nil.
func (j *Job) AvoidedNodes() []string {
	if j.Rejections == nil {
		return nil
	}
	return j.Rejections.Avoid
}

// EffectiveRequest returns the request together with the constraints that earlier attempts have added. It is
// j.Request itself if there are none, and must not be modified.
func (j *Job) EffectiveRequest() *Request {
	if j.DeferredUntil == 0 && !j.StartsContainers && j.AvoidedNodes() == nil {
		return j.Request
	}
	q := *j.Request
	q.Timing.Begin = j.Begin()
	q.Placement.Avoid = j.AvoidedNodes()
	q.Placement.StartsContainers = j.StartsContainers
	return &q
}

// Begin returns the time before which the job is not eligible, because of --begin or a requeue.
func (j *Job) Begin() Time { return max(j.Request.Timing.Begin, j.DeferredUntil) }

// NotBefore is like Begin, but includes the wait after a rejection.
func (j *Job) NotBefore() Time {
	if j.Rejections == nil {
		return j.Begin()
	}
	return max(j.Begin(), j.Rejections.RetryAt)
}

// RejectionReason returns the reason of a pending job that waits because nodes have rejected it.
func (j *Job) RejectionReason() PendingReason {
	return ReasonSystemFailure.Withf("its launch has failed, and will be tried again: %s", j.Attempt.Result.SystemComment)
}
