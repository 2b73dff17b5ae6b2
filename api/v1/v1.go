// Package v1 defines the documents of Muster's REST API, /api/v1. Package ctld/http/rest serves them and
// derives the OpenAPI description from their struct tags.
//
// Most documents are also the JSON replies of view RPCs (see View), so they are built once, by
// the controller that has the data.
//
// JSON names are in snake case. A time is a number of milliseconds since the Unix epoch, and is omitted if
// it is not set. Other names end with their unit, such as _ms, _mb or _percent. A list is never null.
package v1

// Session describes the authenticated user.
type Session struct {
	User     string `json:"user"`
	Cluster  string `json:"cluster"`
	Operator bool   `json:"operator" doc:"The user may change nodes and other users' jobs."`
}
