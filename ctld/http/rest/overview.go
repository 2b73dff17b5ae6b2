package rest

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"muster/api"
	"muster/api/convert"
	v1 "muster/api/v1"
	"muster/api/viewrpc"
	"muster/ctld/http/httprpc"
)

func registerOverview(spec huma.API) {
	registerView(spec, viewrpc.MethodOverview, huma.Operation{
		OperationID: "getOverview", Path: "/ui/overview", Summary: "Summarize the load, the queue and the health of the cluster",
	})
	register(spec, huma.Operation{
		OperationID: "listControllers", Method: http.MethodGet, Path: "/controllers", Summary: "List the controllers and their roles",
		Description: "The controller responds even if the cluster has no quorum.",
	}, listControllers)
	registerEvents(spec)
}

type controllersResponse struct{ Body *v1.ControllerList }

func listControllers(ctx context.Context, _ *struct{}) (*controllersResponse, error) {
	var ping api.PingReply
	if err := httprpc.Invoke(ctx, httprpc.FromContext(ctx), api.MethodPing, nil, &ping); err != nil {
		return nil, err
	}
	return &controllersResponse{convert.ControllerList(&ping)}, nil
}
