// Package v1 defines the stable documents of Muster's REST API, /api/v1, and of the commands that take --json.
// It imports only the standard library. Package muster/api/client sends and receives the documents.
//
// A later release may add fields, but removes, renames and retypes none. All documents follow the same rules:
//
//   - A point in time is a [Time]. Its name is time or ends in _time.
//   - A duration is in [Seconds]. Its name ends in _seconds.
//   - A size is in [Bytes]. Its name ends in _bytes, or in _bytes_per_second.
//   - A collection is a [List], and an error is an [Error].
//   - Nothing is null: a value that is unknown or does not apply is omitted.
//
// The doc tags of the fields become their descriptions in openapi.json.
package v1

import "time"

// Prefix begins the path of every operation.
const Prefix = "/api/v1"

// IdempotencyKeyHeader is the request header that makes a submission, or an action on a job, safe to repeat. A request that
// repeats a key of the same user and operation within IdempotencyWindow is not carried out again, on any controller.
const IdempotencyKeyHeader = "Idempotency-Key"

// IdempotencyWindow is how long the controllers remember an idempotency key.
const IdempotencyWindow = 15 * time.Minute

// List is a collection, or one page of it.
type List[T any] struct {
	Items      []T    `json:"items"`
	NextCursor string `json:"next_cursor,omitempty" doc:"The value of the parameter cursor for the next page. Omitted on the last page. A page may be empty although more follow."`
}

// NewList returns a list of one page, whose Items are not nil.
func NewList[T any](items []T) List[T] {
	if items == nil {
		items = []T{}
	}
	return List[T]{Items: items}
}

// Session describes the authenticated user.
type Session struct {
	User     string `json:"user"`
	Cluster  string `json:"cluster"`
	Operator bool   `json:"operator" doc:"The user may change nodes and other users' jobs."`
}
