package job

// Rejections tracks the consecutive attempts that nodes could not launch for reasons of their own. Nothing has run
// in such an attempt, so the job is requeued whatever its options, and keeps its place in the queue. It is immutable.
type Rejections struct {
	Count uint32 `wire:"1"`
	Since Time   `wire:"4"` // the first rejection
	// RetryAt is the earliest start of the next attempt.
	RetryAt Time `wire:"2"`
	// AvoidUntil is when Placement.Avoid is cleared. An idle node that rejects jobs would otherwise get all of them.
	AvoidUntil Time `wire:"3"`
	// Opinions lists, with repetitions, the nodes whose inconclusive failures count against the job.
	Opinions []string `wire:"5"`
}

const (
	// quickRetries is the number of nodes that may reject a job before it waits. More suggest a cause that all
	// nodes share, such as an outage of the directory.
	quickRetries = 2
	// Bounds on Rejections.backoff, in milliseconds.
	minBackoff Time = 5_000
	maxBackoff Time = 300_000
)

// Next returns the record after a further rejection at now, after which the job avoids the given number of nodes. r
// may be nil.
func (r *Rejections) Next(now Time, avoided int) *Rejections {
	var next Rejections
	if r != nil {
		next = *r
	}
	if next.Count == 0 {
		next.Since = now
	}
	next.Count++
	backoff := next.backoff(now)
	next.RetryAt = now
	if avoided > quickRetries {
		next.RetryAt += backoff
	}
	next.AvoidUntil = now + 2*backoff
	return &next
}

// backoff grows with the age of the trouble, so that a job continues soon after a short outage. It at most doubles
// with each rejection, because the job may have spent that time waiting for its turn.
func (r *Rejections) backoff(now Time) Time {
	const maxDoublings = 16 // against overflow
	return max(minBackoff, min((now-r.Since)/4, minBackoff<<min(r.Count-1, maxDoublings), maxBackoff))
}

// NotBefore returns the time before which a pending job may not start, because of --begin or a rejection.
func (j *Job) NotBefore() Time {
	if j.Rejections == nil {
		return j.Request.Timing.Begin
	}
	return max(j.Request.Timing.Begin, j.Rejections.RetryAt)
}

// RejectionReason returns the reason of a pending job that waits because nodes have rejected it.
func (j *Job) RejectionReason() PendingReason {
	return ReasonSystemFailure.Withf("its launch has failed, and will be tried again: %s", j.Result.SystemComment)
}
