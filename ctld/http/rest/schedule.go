package rest

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strconv"

	"github.com/danielgtaylor/huma/v2"

	"muster/api"
	"muster/api/pages"
	v1 "muster/api/v1"
	"muster/api/viewrpc"
	"muster/ctld/http/httprpc"
)

func registerSchedule(spec huma.API) {
	registerView(spec, viewrpc.MethodPlan, huma.Operation{
		OperationID: "getPlan", Path: "/ui/plan", Summary: "Chart finished, running and planned jobs, incidents and reservations",
	})
	registerView(spec, viewrpc.MethodMaintenance, huma.Operation{
		OperationID: "previewMaintenance", Path: "/ui/maintenance", Summary: "Preview the effect of reserving nodes for maintenance",
	})
	register(spec, huma.Operation{
		OperationID: "planMaintenance", Method: http.MethodPost, Path: "/reservations", Summary: "Reserve nodes for maintenance",
		Description: "Like scontrol create reservation with Users=root and Flags=MAINT. Requires operator rights.",
	}, planMaintenance)
	register(spec, huma.Operation{
		OperationID: "deleteReservation", Method: http.MethodDelete, Path: "/reservations/{name}", Summary: "Delete a reservation",
		Description: "Like scontrol delete, and with the same rights.",
	}, deleteReservation)
}

func planMaintenance(ctx context.Context, in *struct{ Body v1.MaintenanceRequest }) (*struct{}, error) {
	flags := "MAINT"
	if in.Body.IgnoreJobs {
		flags += ",IGNORE_JOBS"
	}
	err := updateReservation(ctx, "create",
		api.Pair{Name: "ReservationName", Value: in.Body.Name},
		api.Pair{Name: "Nodes", Value: in.Body.Nodes},
		api.Pair{Name: "StartTime", Value: strconv.FormatInt(max(in.Body.StartTime.Unix(), 1), 10)},
		api.Pair{Name: "Duration", Value: wholeMinutes(in.Body.Duration)},
		api.Pair{Name: "Users", Value: "root"},
		api.Pair{Name: "Flags", Value: flags},
	)
	return nil, explainRefusal(ctx, err, &in.Body)
}

// explainRefusal adds a hint to Slurm's message, which names neither the rule nor the jobs.
func explainRefusal(ctx context.Context, err error, req *v1.MaintenanceRequest) error {
	refusal, ok := errors.AsType[*api.Error](err)
	if !ok || refusal.Kind != api.ErrInvalid {
		return err
	}
	query := &pages.MaintenanceQuery{Name: req.Name, Nodes: req.Nodes, StartTime: req.StartTime, IgnoreJobs: req.IgnoreJobs}
	preview, previewErr := httprpc.View(ctx, httprpc.FromContext(ctx), viewrpc.MethodMaintenance, query)
	if previewErr != nil { // the refusal matters more
		return err
	}
	return refusal.WithHint(cmp.Or(preview.NameProblem, preview.NodesProblem, preview.StartProblem, preview.JobsProblem, refusal.Hint))
}

type reservationInput struct {
	Name string `path:"name"`
}

func deleteReservation(ctx context.Context, in *reservationInput) (*struct{}, error) {
	return nil, updateReservation(ctx, "delete", api.Pair{Name: "ReservationName", Value: in.Name})
}

func updateReservation(ctx context.Context, action string, pairs ...api.Pair) error {
	return httprpc.Invoke(ctx, httprpc.FromContext(ctx), api.MethodUpdateReservation, &api.UpdateRequest{Action: action, Pairs: pairs}, &api.ChangeReply{})
}
