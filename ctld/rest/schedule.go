package rest

import (
	"github.com/danielgtaylor/huma/v2"

	v1 "muster/api/v1"
)

func registerSchedule(spec huma.API) {
	registerView(spec, v1.MethodPlan, huma.Operation{
		OperationID: "getPlan", Path: "/plan", Summary: "Chart running jobs, planned starts and reservations",
	})
}
