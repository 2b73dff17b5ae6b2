// Package rest serves Muster's own REST API, /api/v1, and its OpenAPI description. It only translates
// between HTTP and RPCs; see package httprpc. The documents are defined in package api/v1.
package rest

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"reflect"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"muster/api"
	v1 "muster/api/v1"
	"muster/ctld/http/httprpc"
	"muster/internal/english"
)

// Prefix begins the path of every operation.
const Prefix = "/api/v1"

// API is the handler for Prefix. Its requests must carry a httprpc.Client.
type API struct {
	mux     *http.ServeMux
	spec    huma.API
	changes *changeFeed
}

func init() { huma.DefaultArrayNullable = false }

// New returns the API. index returns the Raft index of the controller's state, and whether the controller
// is in contact with a leader.
func New(index func() (applied uint64, isCurrent bool)) *API {
	config := huma.DefaultConfig("Muster", "1")
	config.OpenAPIPath = ""
	config.DocsPath = ""
	config.SchemasPath = ""
	config.CreateHooks = nil // they add a $schema link to every document
	config.Transformers = []huma.Transformer{truncateResponse}
	config.Components.Schemas = huma.NewMapRegistry("#/components/schemas/", nameSchema)
	config.Components.SecuritySchemes = map[string]*huma.SecurityScheme{"token": {Type: "http", Scheme: "bearer"}}
	config.Security = []map[string][]string{{"token": {}}}

	a := &API{mux: http.NewServeMux(), changes: newChangeFeed(index)}
	a.spec = humago.New(a.mux, config)
	registerView(a.spec, v1.MethodSession, huma.Operation{
		OperationID: "getSession", Path: "/session", Summary: "Describe the authenticated user",
	})
	describeSignIn(a.spec)
	a.changes.register(a.spec)
	registerJobList(a.spec)
	registerJob(a.spec)
	registerServices(a.spec)
	registerNodes(a.spec)
	registerOverview(a.spec)
	registerSchedule(a.spec)
	registerTeams(a.spec)
	registerReports(a.spec)
	registerIncidents(a.spec)
	a.mux.HandleFunc(Prefix+"/", func(w http.ResponseWriter, r *http.Request) {
		WriteError(w, r, http.StatusNotFound, &api.Error{Text: "no such operation", Hint: "see " + Prefix + "/openapi.json"})
	})
	return a
}

// ServeHTTP implements http.Handler.
func (a *API) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	start := time.Now()
	a.mux.ServeHTTP(w, r)
	waitsForNode := strings.Contains(r.Pattern, "/output") // and is not repeated after a change
	if r.Method == http.MethodGet && w.Header().Get("Content-Type") != eventStreamType && !waitsForNode {
		a.changes.charge(time.Since(start))
	}
}

// OpenAPI returns the API's description as OpenAPI 3.0 in JSON.
func (a *API) OpenAPI() ([]byte, error) { return a.spec.OpenAPI().Downgrade() }

// register adds an operation whose path is relative to Prefix. handle may return the error of an RPC.
func register[In, Out any](spec huma.API, op huma.Operation, handle func(context.Context, *In) (*Out, error)) {
	op.Path = Prefix + op.Path
	op.MaxBodyBytes = -1 // package web has read the body and applied its limits
	huma.Register(spec, op, func(ctx context.Context, in *In) (*Out, error) {
		out, err := handle(ctx, in)
		if err != nil {
			return nil, toProblem(err)
		}
		return out, nil
	})
}

// viewResponse passes on the JSON of a view RPC without decoding it.
type viewResponse struct {
	ContentType string `header:"Content-Type" hidden:"true"`
	Body        []byte
}

// registerView adds a GET operation that answers with a view RPC. The fields of Query need path or query
// tags.
func registerView[Query, Reply any](spec huma.API, view v1.View[Query, Reply], op huma.Operation) {
	schema := spec.OpenAPI().Components.Schemas.Schema(reflect.TypeFor[Reply](), true, "")
	op.Method = http.MethodGet
	op.Responses = map[string]*huma.Response{
		"200":     {Description: "OK", Content: map[string]*huma.MediaType{"application/json": {Schema: schema}}},
		"default": problemResponse(spec),
	}
	register(spec, op, func(ctx context.Context, query *Query) (*viewResponse, error) {
		body, err := httprpc.ViewJSON(ctx, httprpc.FromContext(ctx), view, query)
		return &viewResponse{ContentType: "application/json", Body: body}, err
	})
}

const problemType = "application/problem+json"

func problemResponse(spec huma.API) *huma.Response {
	schema := spec.OpenAPI().Components.Schemas.Schema(reflect.TypeFor[huma.ErrorModel](), true, "")
	return &huma.Response{Description: "Error", Content: map[string]*huma.MediaType{problemType: {Schema: schema}}}
}

// toProblem converts an error to the format of RFC 9457. The hint of an RPC's error becomes the only
// entry of "errors".
func toProblem(err error) error {
	if _, ok := errors.AsType[huma.StatusError](err); ok {
		return err
	}
	rejection, ok := errors.AsType[*api.Error](err)
	if !ok {
		rejection = &api.Error{Text: err.Error()}
	}
	return newProblem(httprpc.HTTPStatus(err), rejection)
}

func newProblem(status int, err *api.Error) *huma.ErrorModel {
	problem := &huma.ErrorModel{Status: status, Title: http.StatusText(status), Detail: err.Text}
	if err.Hint != "" {
		problem.Errors = []*huma.ErrorDetail{{Message: err.Hint}}
	}
	return problem
}

// Limits on an error response.
const (
	maxProblemErrors = 10
	maxProblemText   = 1 << 10 // bytes of each text
)

// truncateResponse is a huma.Transformer that bounds the size of error responses.
func truncateResponse(_ huma.Context, _ string, body any) (any, error) {
	if problem, ok := body.(*huma.ErrorModel); ok {
		return truncateProblem(problem), nil
	}
	return body, nil
}

// truncateProblem returns a copy of bounded size. It omits the offending values, because huma repeats the
// whole enclosing object for each of them.
func truncateProblem(problem *huma.ErrorModel) *huma.ErrorModel {
	short := &huma.ErrorModel{Status: problem.Status, Title: problem.Title, Detail: english.Truncate(problem.Detail, maxProblemText)}
	for _, detail := range problem.Errors[:min(len(problem.Errors), maxProblemErrors)] {
		short.Errors = append(short.Errors, &huma.ErrorDetail{
			Message:  english.Truncate(detail.Message, maxProblemText),
			Location: english.Truncate(detail.Location, maxProblemText/4),
		})
	}
	if omitted := len(problem.Errors) - len(short.Errors); omitted > 0 {
		short.Errors = append(short.Errors, &huma.ErrorDetail{Message: "and " + english.Count(omitted, "further error")})
	}
	return short
}

// WriteError writes an error response in the API's format.
func WriteError(w http.ResponseWriter, _ *http.Request, status int, err *api.Error) {
	w.Header().Set("Content-Type", problemType)
	w.WriteHeader(status)
	json.NewEncoder(w).Encode(truncateProblem(newProblem(status, err)))
}
