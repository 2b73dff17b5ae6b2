// Package slurmrest serves Slurm's REST API, /slurm and /slurmdb, for the versions v0.0.42 to v0.0.45.
//
// Each operation is a row in a table, from which both the routes and the OpenAPI description are built.
// Its handler reaches the cluster through the RPCs of the commands, and writes the response with package
// dataparser, as the commands do for --json.
package slurmrest

import (
	"maps"
	"net/http"
	"slices"
	"strings"

	"muster/api"
	"muster/slurm/dataparser"
	"muster/slurm/message"
)

// operation is one method on one path.
type operation struct {
	method  string
	path    string // without the version and the trailing slash, such as "/slurm/job/{job_id}"
	summary string
	since   dataparser.Version // oldest version that has the operation; 0 for all
	query   []string           // the query parameters that handle reads; any other gets a warning
	// unchanged says when a write is answered with status 304; empty if never.
	unchanged string
	// body reads a request body as handle does, for message.Describe. It is nil if there is no body.
	body func(*message.Object)
	// result writes an example of a successful response, apart from meta, errors and warnings. It may be nil.
	result func(*dataparser.Writer)
	// handle either calls reply and returns nil, or returns an error for the response.
	handle func(*call) error
}

// operations returns the operations of a version.
func operations(version dataparser.Version) []operation {
	all := slices.Concat(readOperations(), writeOperations(), accountingWriteOperations())
	return slices.DeleteFunc(all, func(op operation) bool { return version < op.since })
}

// writeEmptyLists writes the lists of the result, which Slurm's specification requires even in an error.
func (op *operation) writeEmptyLists(w *dataparser.Writer) {
	if op.result == nil {
		return
	}
	schema, err := dataparser.Describe(w.Version, op.result)
	if err != nil {
		return // the response already reports an error
	}
	for _, key := range slices.Sorted(maps.Keys(schema.Properties)) {
		if schema.Properties[key].Type == "array" {
			w.Strings(key, nil)
		}
	}
}

// pathFor returns the operation's path in a version, such as "/slurm/v0.0.45/job/{job_id}".
func (op *operation) pathFor(version dataparser.Version) string {
	plugin, rest, _ := strings.Cut(op.path[1:], "/")
	return "/" + plugin + "/" + version.String() + "/" + rest
}

// NewHandler returns the handler for /slurm/ and /slurmdb/. Its requests must carry a httprpc.Client.
func NewHandler(clusterName func() string) http.Handler {
	routes := map[string]*route{}
	mux := http.NewServeMux()
	for _, version := range dataparser.Versions() {
		for _, op := range operations(version) {
			path := op.pathFor(version)
			if routes[path] == nil {
				routes[path] = &route{version: version, clusterName: clusterName}
				mux.Handle(path, routes[path])
				mux.Handle(path+"/{$}", routes[path])
			}
			routes[path].operations = append(routes[path].operations, op)
		}
	}
	// Clients find the newest version by sending pings until one is not answered with 404.
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		err := unsupportedWrite(r)
		if err == nil {
			err = errorf(api.CodeUnknownURL, "", "%s does not exist; the versions are v0.0.42 to v0.0.45, and /openapi/v3 lists their paths", r.URL.Path)
		}
		newCall(w, r, dataparser.Latest, clusterName()).fail(err)
	})
	return mux
}

// route serves all methods of one path in one version.
type route struct {
	version     dataparser.Version
	clusterName func() string
	operations  []operation
}

// ServeHTTP implements http.Handler.
func (rt *route) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c := newCall(w, r, rt.version, rt.clusterName())
	var methods []string
	for _, op := range rt.operations {
		if op.method == r.Method {
			c.run(&op)
			return
		}
		methods = append(methods, op.method)
	}
	if err := unsupportedWrite(r); err != nil {
		c.fail(err)
		return
	}
	allowed := strings.Join(methods, ", ")
	w.Header().Set("Allow", allowed)
	c.fail(errorf(api.CodeUnknownMethod, "", "%s does not support %s; use %s", r.URL.Path, r.Method, allowed))
}
