package convert

import (
	"errors"
	"net/http"

	"muster/api"
	v1 "muster/api/v1"
	"muster/internal/english"
)

// maxErrorText bounds the bytes of an error's detail and of its hint, which often quote the request.
const maxErrorText = 1 << 10

// CommandError converts the error of a command. One that is not the cluster's is about the command's arguments.
func CommandError(err error) *v1.Error {
	if rejection, ok := errors.AsType[*api.Error](err); ok {
		return Rejection(HTTPStatus(err), rejection)
	}
	status := http.StatusBadRequest
	if _, isUnreachable := errors.AsType[*api.NoAgentError](err); isUnreachable {
		status = http.StatusServiceUnavailable
	}
	return Rejection(status, &api.Error{Text: err.Error()})
}

// Rejection converts an error that is answered with an HTTP status.
func Rejection(status int, err *api.Error) *v1.Error {
	e := &v1.Error{
		Status: status, Title: http.StatusText(status), Code: errorCode(status),
		Detail: english.Truncate(err.Error(), maxErrorText), Hint: english.Truncate(err.Hint, maxErrorText),
	}
	if err.MayBeApplied {
		e.Code = v1.CodeOutcomeUnknown
	}
	return e
}

// HTTPStatus returns the status code for the error of an RPC.
func HTTPStatus(err error) int {
	rejection, ok := errors.AsType[*api.Error](err)
	if !ok {
		return http.StatusInternalServerError
	}
	switch rejection.Kind {
	case api.ErrInvalid:
		return http.StatusBadRequest
	case api.ErrDenied:
		return http.StatusForbidden
	case api.ErrNotFound:
		return http.StatusNotFound
	case api.ErrState:
		return http.StatusConflict
	case api.ErrTooLarge:
		return http.StatusRequestEntityTooLarge
	case api.ErrBusy:
		return http.StatusTooManyRequests
	case api.ErrUnavailable, api.ErrTooOld:
		return http.StatusServiceUnavailable
	}
	return http.StatusInternalServerError
}

func errorCode(status int) string {
	switch status {
	case http.StatusUnauthorized:
		return v1.CodeUnauthenticated
	case http.StatusForbidden:
		return v1.CodeDenied
	case http.StatusNotFound:
		return v1.CodeNotFound
	case http.StatusConflict:
		return v1.CodeConflict
	case http.StatusRequestEntityTooLarge:
		return v1.CodeTooLarge
	case http.StatusTooManyRequests:
		return v1.CodeBusy
	case http.StatusServiceUnavailable:
		return v1.CodeUnavailable
	}
	if status < http.StatusInternalServerError {
		return v1.CodeInvalid
	}
	return v1.CodeInternal
}
