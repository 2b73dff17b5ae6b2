package rest

import (
	"github.com/danielgtaylor/huma/v2"

	"muster/api/viewrpc"
)

func registerIncidents(spec huma.API) {
	registerView(spec, viewrpc.MethodIncidents, huma.Operation{
		OperationID: "listIncidents", Path: "/incidents", Summary: "List the interruptions of jobs",
	})
	registerView(spec, viewrpc.MethodIncident, huma.Operation{
		OperationID: "getIncident", Path: "/incidents/{id}", Summary: "Describe an interruption from its evidence to the restart",
	})
	registerView(spec, viewrpc.MethodIncidentTable, huma.Operation{
		OperationID: "getIncidentTable", Path: "/ui/incidents", Summary: "List and summarize the interruptions of jobs",
	})
}
