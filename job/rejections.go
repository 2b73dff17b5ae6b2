package job

// Rejections tracks the attempts that nodes could not launch for reasons of their own. Nothing has run in such
// an attempt, so the job is requeued whatever its options, and keeps its place in the queue. It is immutable.
type Rejections struct {
	Count uint32 `wire:"1"`
	// RetryAt is the earliest start of the next attempt.
	RetryAt Time `wire:"2"`
	// AvoidUntil is when Placement.Avoid is cleared. An idle node that rejects jobs would otherwise get all of them.
	AvoidUntil Time `wire:"3"`
}

const (
	// immediateRetries is the number of rejections after which a job tries another node at once. More suggest a
	// cause that all nodes share, such as an outage of the directory.
	immediateRetries = 2
	// The delay after further rejections doubles, from minRetryDelay to maxRetryDelay, in milliseconds.
	minRetryDelay Time = 5_000
	maxRetryDelay Time = 600_000
	// avoidanceTime is how long beyond that delay the job avoids the nodes.
	avoidanceTime Time = 10_000
)

// Next returns the record after a further rejection at now. r may be nil.
func (r *Rejections) Next(now Time) *Rejections {
	next := &Rejections{Count: r.Total() + 1, RetryAt: now}
	if next.Count > immediateRetries {
		const maxDoublings = 16 // against overflow
		next.RetryAt += min(minRetryDelay<<min(next.Count-immediateRetries-1, maxDoublings), maxRetryDelay)
	}
	next.AvoidUntil = next.RetryAt + avoidanceTime
	return next
}

// Total returns the number of rejections. r may be nil.
func (r *Rejections) Total() uint32 {
	if r == nil {
		return 0
	}
	return r.Count
}

// NotBefore returns the time before which a pending job may not start, because of --begin or a rejection.
func (j *Job) NotBefore() Time {
	if j.Rejections == nil {
		return j.Request.Timing.Begin
	}
	return max(j.Request.Timing.Begin, j.Rejections.RetryAt)
}
