package retry

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// TransientError marks a failure that Policy.Do retries.
type TransientError struct {
	Err error
	// After is the least wait that the server has asked for, or 0.
	After time.Duration
	// Doubtful means that the failure may well be permanent, such as a mistyped host name. It gets only MinTries.
	Doubtful bool
}

// Error implements error.
func (e *TransientError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *TransientError) Unwrap() error { return e.Err }

// IsTransient reports whether err wraps a *TransientError.
func IsTransient(err error) bool {
	_, ok := errors.AsType[*TransientError](err)
	return ok
}

// MinTries is the number of tries that an operation gets however long they take.
const MinTries = 4

// Policy says for how long an operation is retried.
type Policy struct {
	Backoff  Backoff
	Patience time.Duration // from the first failure to the start of the last try
	// OnWait, if not nil, is told of each failure that is retried.
	OnWait func(err error, wait time.Duration)
}

// ForTransfers returns the policy for a server that all nodes of a job use at once, such as a registry or a bucket.
func ForTransfers() Policy {
	return Policy{Backoff: Backoff{Min: 500 * time.Millisecond, Max: 30 * time.Second}, Patience: 10 * time.Minute}
}

// Do calls try until it returns anything but a *TransientError, the policy gives up, or ctx is done. Its error wraps
// that of the last try. Calls may run concurrently.
func (p Policy) Do(ctx context.Context, try func() error) error {
	var deadline time.Time
	doubts := 0
	for tries := 1; ; tries++ {
		err := try()
		failure, ok := errors.AsType[*TransientError](err)
		if !ok {
			return err
		}
		now := time.Now()
		if tries == 1 {
			deadline = now.Add(p.Patience)
		}
		if failure.Doubtful {
			doubts++
		}
		if failure.After > max(deadline.Sub(now), 0) {
			return fmt.Errorf("%w (the server asks to wait %s)", err, failure.After.Round(time.Second))
		}
		// Callers that were all told the same time must not all return at that time.
		wait := failure.After + max(p.Backoff.Next(), Jitter(failure.After/4))
		if doubts == MinTries || tries >= MinTries && wait > deadline.Sub(now) {
			return err
		}
		if p.OnWait != nil && ctx.Err() == nil {
			p.OnWait(err, wait)
		}
		if !sleep(ctx, wait) {
			return fmt.Errorf("%w; last error: %w", context.Cause(ctx), err)
		}
	}
}
