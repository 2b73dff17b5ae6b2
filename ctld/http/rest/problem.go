package rest

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"muster/api"
	"muster/api/convert"
	v1 "muster/api/v1"
	"muster/internal/english"
)

// problem is a v1.Error with the methods that huma needs.
type problem v1.Error

// Error implements error.
func (p *problem) Error() string { return p.Detail }

// GetStatus implements huma.StatusError.
func (p *problem) GetStatus() int { return p.Status }

// ContentType implements huma.ContentTypeFilter.
func (p *problem) ContentType(string) string { return v1.ErrorMediaType }

// Limits on an error response, which often quotes the request.
const (
	maxProblemFields = 10
	maxFieldText     = 256 // bytes of a field's name and of its message
)

func problemResponse(spec huma.API) *huma.Response {
	schema := spec.OpenAPI().Components.Schemas.Schema(reflect.TypeFor[v1.Error](), true, "")
	return &huma.Response{Description: "Error", Content: map[string]*huma.MediaType{v1.ErrorMediaType: {Schema: schema}}}
}

// toProblem converts the error of a handler.
func toProblem(err error) *problem {
	if p, ok := errors.AsType[*problem](err); ok {
		return p
	}
	rejection, ok := errors.AsType[*api.Error](err)
	if !ok {
		rejection = &api.Error{Text: err.Error()}
	}
	return newProblem(convert.HTTPStatus(err), rejection)
}

func newProblem(status int, err *api.Error) *problem {
	return (*problem)(convert.Rejection(status, err))
}

// newValidationProblem converts huma's own errors. It omits the offending values, because huma repeats the whole
// enclosing object for each of them.
func newValidationProblem(status int, message string, causes ...error) huma.StatusError {
	if status == http.StatusUnprocessableEntity { // a client need not care whether the schema or the cluster refused it
		status = http.StatusBadRequest
	}
	var fields []v1.FieldError
	var parts []string
	for _, cause := range causes[:min(len(causes), maxProblemFields)] {
		detail, ok := errors.AsType[*huma.ErrorDetail](cause)
		if !ok {
			parts = append(parts, fmt.Sprint(cause))
			continue
		}
		field := v1.FieldError{Field: english.Truncate(detail.Location, maxFieldText), Message: english.Truncate(detail.Message, maxFieldText)}
		fields = append(fields, field)
		parts = append(parts, field.Field+": "+field.Message)
	}
	if omitted := len(causes) - len(parts); omitted > 0 {
		parts = append(parts, "and "+english.Count(omitted, "further error"))
	}
	err := &api.Error{Text: cmp.Or(strings.Join(parts, "; "), message)}
	switch status {
	case http.StatusBadRequest:
		err.Hint = "see " + v1.Prefix + "/openapi.json"
	case http.StatusUnsupportedMediaType:
		err.Hint = "send the header Content-Type: application/json"
	}
	p := newProblem(status, err)
	p.Fields = fields
	return p
}

// invalidField returns the error for one field, such as query.job.
func invalidField(field, format string, args ...any) huma.StatusError {
	return newValidationProblem(http.StatusBadRequest, "", &huma.ErrorDetail{Location: field, Message: fmt.Sprintf(format, args...)})
}

// WriteError writes an error response in the API's format.
func WriteError(w http.ResponseWriter, _ *http.Request, status int, err *api.Error) {
	writeProblem(w, newProblem(status, err))
}

func writeProblem(w http.ResponseWriter, p *problem) {
	w.Header().Set("Content-Type", v1.ErrorMediaType)
	w.WriteHeader(p.Status)
	json.NewEncoder(w).Encode(p)
}
