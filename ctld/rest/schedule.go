package rest

import (
	"github.com/danielgtaylor/huma/v2"

	"muster/api"
	v1 "muster/api/v1"
)

func registerSchedule(spec huma.API) {
	registerView[v1.PlanQuery, v1.Plan](spec, v1.MethodPlan, api.ReadLinearizable, huma.Operation{
		OperationID: "getPlan", Path: "/plan", Summary: "Chart running jobs, planned starts and reservations",
	})
}
