package api

import (
	"errors"

	"muster/internal/wire"
)

// WithUnknownOutcome returns the final error of a write of which some try may have been applied. Its text begins with
// that of err, and goes on to say how to find out.
func WithUnknownOutcome(call *Call, err error) error {
	advice := outcomeAdvice(call)
	cause, ok := errors.AsType[*Error](err)
	if !ok {
		cause = &Error{Kind: ErrUnavailable, Text: CodeUnreachable.Text() + ": " + err.Error()}
	}
	// A handler looks for the result of an earlier try before it rejects a request for these reasons.
	isSettled := cause.Kind == ErrInvalid || cause.Kind == ErrNotFound || cause.Kind == ErrState
	if advice == "" || isSettled {
		return err
	}
	extended := *cause
	extended.Text += "; " + advice
	extended.MayBeApplied = true
	return &extended
}

// outcomeAdvice says what a call may have done, or returns "" if repeating it does no harm.
func outcomeAdvice(call *Call) string {
	method := LookUpMethod(call.Method)
	var request SubmitRequest
	switch {
	case method.ReadOnly || method.LongPoll || method.Unbuffered || method.ServedByAgent || isDryRun(call):
		return ""
	case call.Method != MethodSubmit.Name && call.Method != MethodAllocate.Name:
		return "the change may have been applied: check its effect before you repeat it"
	case wire.Decode(call.Body, &request) == nil && request.TestOnly:
		return ""
	}
	return "the job may have been submitted: check with squeue --me and sacct before you submit it again"
}

// isDryRun reports whether a call only previews a change.
func isDryRun(call *Call) bool {
	switch call.Method {
	case MethodConfigure.Name:
		var request ConfigureRequest
		return wire.Decode(call.Body, &request) == nil && !request.Commit
	case MethodAccountingChange.Name:
		var request AccountingChange
		return wire.Decode(call.Body, &request) == nil && !request.Commit
	}
	return false
}
