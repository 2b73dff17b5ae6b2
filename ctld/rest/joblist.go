package rest

import (
	"github.com/danielgtaylor/huma/v2"

	"muster/api"
	v1 "muster/api/v1"
)

func registerJobList(spec huma.API) {
	registerView[v1.JobSearch, v1.JobList](spec, v1.MethodJobs, api.ReadLive, huma.Operation{
		OperationID: "listJobs", Path: "/jobs", Summary: "Search running, pending and finished jobs",
	})
	registerJobSubmission(spec)
	registerJobActions(spec)
}
