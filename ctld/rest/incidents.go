package rest

import (
	"github.com/danielgtaylor/huma/v2"

	"muster/api"
	v1 "muster/api/v1"
)

func registerIncidents(spec huma.API) {
	registerView[v1.IncidentFilter, v1.IncidentPage](spec, v1.MethodIncidents, api.ReadLinearizable, huma.Operation{
		OperationID: "listIncidents", Path: "/incidents", Summary: "List the interruptions of jobs",
	})
	registerView[v1.IncidentRef, v1.IncidentDetail](spec, v1.MethodIncident, api.ReadLinearizable, huma.Operation{
		OperationID: "getIncident", Path: "/incidents/{id}", Summary: "Describe an interruption from its evidence to the restart",
	})
}
