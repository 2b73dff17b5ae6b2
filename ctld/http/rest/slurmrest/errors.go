package slurmrest

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"muster/api"
	"muster/slurm/dataparser"
)

// httpStatus returns the status with which slurmrestd reports an error number.
func httpStatus(number api.Code) int {
	switch number {
	case api.CodeUnspecified:
		return http.StatusInternalServerError
	case api.CodeUnreachable:
		return http.StatusBadGateway
	case api.CodeBackoff:
		return http.StatusTooManyRequests
	case api.CodeNoSuchJob, api.CodeUnknownURL:
		return http.StatusNotFound
	case api.CodeParse, api.CodeJobDescription, api.CodeBadRequest, api.CodeConversion:
		return http.StatusBadRequest
	case api.CodeUnknownMethod:
		return http.StatusMethodNotAllowed
	case api.CodeAuthentication:
		return http.StatusUnauthorized
	case api.CodeTooLarge:
		return http.StatusRequestEntityTooLarge
	}
	return http.StatusUnprocessableEntity
}

// failure is an error in Slurm's format.
type failure struct {
	document dataparser.Error
}

// Error implements error.
func (f *failure) Error() string { return f.document.Description }

// errorf returns a failure with one of Slurm's error numbers. source names the field or parameter at
// fault, if there is one.
func errorf(number api.Code, source, format string, args ...any) error {
	return &failure{dataparser.Error{Description: fmt.Sprintf(format, args...), Number: int(number), Text: number.Text(), Source: source}}
}

// toFailure converts the error of a handler, an RPC or a request body.
func toFailure(err error) *failure {
	if f, ok := errors.AsType[*failure](err); ok {
		return f
	}
	number := api.CodeUnspecified
	description := err.Error()
	if rejection, ok := errors.AsType[*api.Error](err); ok {
		number = errorCode(rejection)
		if rejection.Hint != "" {
			description += ": " + rejection.Hint
		}
	}
	return &failure{dataparser.Error{Description: description, Number: int(number), Text: number.Text()}}
}

// errorCode returns the code of an RPC's error or, if it has none, one for its kind.
func errorCode(err *api.Error) api.Code {
	if err.Errno != 0 {
		return err.Errno
	}
	switch err.Kind {
	case api.ErrInvalid, api.ErrNotFound, api.ErrState:
		return api.CodeBadInput
	case api.ErrDenied:
		return api.CodeDenied
	case api.ErrTooLarge:
		return api.CodeTooLarge
	case api.ErrBusy:
		return api.CodeBackoff
	case api.ErrUnavailable, api.ErrTooOld:
		return api.CodeUnreachable
	}
	return api.CodeUnspecified
}

// WriteError writes an error response in Slurm's format for a request that was rejected before it reached
// the handler.
func WriteError(w http.ResponseWriter, r *http.Request, status int, err *api.Error) {
	document := toFailure(err).document
	for _, number := range []api.Code{api.CodeAuthentication, api.CodeTooLarge, api.CodeBackoff} {
		if httpStatus(number) == status {
			document.Number = int(number)
			document.Text = number.Text()
		}
	}
	c := newCall(w, r, dataparser.Latest, "")
	for _, version := range dataparser.Versions() {
		if strings.Contains(r.URL.Path, "/"+version.String()+"/") {
			c.version = version
		}
	}
	c.addError(&failure{document})
	c.replyWithStatus(status, nil)
}
