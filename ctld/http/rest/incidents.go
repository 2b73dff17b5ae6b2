package rest

import (
	"github.com/danielgtaylor/huma/v2"

	v1 "muster/api/v1"
)

func registerIncidents(spec huma.API) {
	registerView(spec, v1.MethodIncidents, huma.Operation{
		OperationID: "listIncidents", Path: "/incidents", Summary: "List the interruptions of jobs",
	})
	registerView(spec, v1.MethodIncident, huma.Operation{
		OperationID: "getIncident", Path: "/incidents/{id}", Summary: "Describe an interruption from its evidence to the restart",
	})
}
