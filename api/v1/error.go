package v1

// ErrorMediaType is the Content-Type of an Error.
const ErrorMediaType = "application/problem+json"

// Error is the body of every response with a status of 400 or above, in the format of RFC 9457.
type Error struct {
	Status int          `json:"status" doc:"The HTTP status."`
	Title  string       `json:"title" doc:"The name of the HTTP status."`
	Code   string       `json:"code" doc:"For programs: invalid, unauthenticated, denied, not_found, conflict, too_large, busy, unavailable, outcome_unknown or internal."`
	Detail string       `json:"detail" doc:"What failed, for people. The wording may change."`
	Hint   string       `json:"hint,omitempty" doc:"What to do about it."`
	Fields []FieldError `json:"fields,omitempty" doc:"The first 10 fields or parameters that are unknown, missing or invalid. detail names them too."`
}

// FieldError says what is wrong with one part of a request.
type FieldError struct {
	Field   string `json:"field" doc:"Such as body.options[2], query.limit or header.Idempotency-Key."`
	Message string `json:"message"`
}

// Values of Error.Code.
const (
	CodeInvalid         = "invalid"         // the request is malformed, or the cluster's policy rejects it
	CodeUnauthenticated = "unauthenticated" // the token is missing, invalid, expired or revoked
	CodeDenied          = "denied"
	CodeNotFound        = "not_found"
	CodeConflict        = "conflict" // not possible in the object's current state
	CodeTooLarge        = "too_large"
	CodeBusy            = "busy"            // the caller's share of the controller is used up; retry later
	CodeUnavailable     = "unavailable"     // retry, on any controller
	CodeOutcomeUnknown  = "outcome_unknown" // the change may have been made; retry only with the same idempotency key
	CodeInternal        = "internal"
)

// Error implements error.
func (e *Error) Error() string {
	if e.Hint == "" {
		return e.Detail
	}
	return e.Detail + " (" + e.Hint + ")"
}
