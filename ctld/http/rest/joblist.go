package rest

import (
	"github.com/danielgtaylor/huma/v2"

	v1 "muster/api/v1"
)

func registerJobList(spec huma.API) {
	registerView(spec, v1.MethodJobs, huma.Operation{
		OperationID: "listJobs", Path: "/jobs", Summary: "Search running, pending and finished jobs",
	})
	registerJobSubmission(spec)
	registerJobActions(spec)
}
