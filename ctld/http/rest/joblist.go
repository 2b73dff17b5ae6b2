package rest

import (
	"github.com/danielgtaylor/huma/v2"

	"muster/api/viewrpc"
)

func registerJobList(spec huma.API) {
	registerView(spec, viewrpc.MethodJobs, huma.Operation{
		OperationID: "listJobs", Path: "/jobs", Summary: "Search running, pending and finished jobs",
	})
	registerView(spec, viewrpc.MethodJobTable, huma.Operation{
		OperationID: "getJobTable", Path: "/ui/jobs", Summary: "Search and count jobs",
	})
	registerJobSubmission(spec)
	registerJobActions(spec)
}
