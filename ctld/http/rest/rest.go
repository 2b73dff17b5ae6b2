// Package rest serves Muster's own REST API, /api/v1, and its OpenAPI description. It only translates
// between HTTP and RPCs; see package httprpc. The documents are defined in packages api/v1 and api/pages.
package rest

import (
	"context"
	"net/http"
	"reflect"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"muster/api"
	v1 "muster/api/v1"
	"muster/api/viewrpc"
	"muster/ctld/http/httprpc"
)

// pagesPrefix follows v1.Prefix in the paths that only serve the web interface.
const pagesPrefix = "/ui/"

// API is the handler for v1.Prefix. Its requests must carry a httprpc.Client.
type API struct {
	mux     *http.ServeMux
	spec    huma.API
	changes *changeFeed
}

// huma has these settings only as package variables.
func init() {
	huma.DefaultArrayNullable = false
	huma.ValidateStrictCasing = true
	huma.NewError = newValidationProblem
}

// New returns the API. index returns the Raft index of the controller's state, and whether the controller
// is in contact with a leader.
func New(index func() (applied uint64, isCurrent bool)) *API {
	a := &API{mux: http.NewServeMux(), changes: newChangeFeed(index)}
	a.spec = humago.New(a.mux, newConfig())
	a.spec.UseMiddleware(refuseIgnoredInput)
	registerView(a.spec, viewrpc.MethodSession, huma.Operation{
		OperationID: "getSession", Path: "/session", Summary: "Describe the authenticated user",
	})
	describeSignIn(a.spec)
	a.changes.register(a.spec)
	registerJobList(a.spec)
	registerJob(a.spec)
	registerServices(a.spec)
	registerDestination(a.spec)
	registerNodes(a.spec)
	registerOverview(a.spec)
	registerSchedule(a.spec)
	registerTeams(a.spec)
	registerReports(a.spec)
	registerIncidents(a.spec)
	describeCommands(a.spec)
	a.mux.HandleFunc(v1.Prefix+"/", func(w http.ResponseWriter, r *http.Request) {
		WriteError(w, r, http.StatusNotFound, &api.Error{Text: "no such operation", Hint: "see " + v1.Prefix + "/openapi.json"})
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

// register adds an operation whose path is relative to v1.Prefix. handle may return the error of an RPC.
func register[In, Out any](spec huma.API, op huma.Operation, handle func(context.Context, *In) (*Out, error)) {
	if strings.HasPrefix(op.Path, pagesPrefix) {
		markUnstable(&op)
	}
	op.Path = v1.Prefix + op.Path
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
func registerView[Query, Reply any](spec huma.API, view viewrpc.View[Query, Reply], op huma.Operation) {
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
