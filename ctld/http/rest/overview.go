package rest

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"muster/api"
	v1 "muster/api/v1"
	"muster/ctld/http/httprpc"
)

func registerOverview(spec huma.API) {
	registerView(spec, v1.MethodOverview, huma.Operation{
		OperationID: "getOverview", Path: "/overview", Summary: "Summarize the load, the queue and the health of the cluster",
	})
	register(spec, huma.Operation{
		OperationID: "listControllers", Method: http.MethodGet, Path: "/controllers", Summary: "List the controllers and their roles",
		Description: "The controller responds even if the cluster has no quorum.",
	}, listControllers)
	registerEvents(spec)
}

type controllersResponse struct{ Body v1.ControllerOverview }

func listControllers(ctx context.Context, _ *struct{}) (*controllersResponse, error) {
	var ping api.PingReply
	if err := httprpc.Invoke(ctx, httprpc.FromContext(ctx), api.MethodPing, nil, &ping); err != nil {
		return nil, err
	}
	overview := v1.ControllerOverview{HasQuorum: ping.HasQuorum(), LacksGateway: ping.MissingGateway != "", Controllers: []v1.ControllerStatus{}}
	for _, c := range ping.Controllers {
		status := v1.ControllerStatus{Name: c.Name, Role: controllerRole(c), State: string(c.State)}
		if c.Up {
			status.Problem, _ = c.State.Explain()
		}
		overview.Controllers = append(overview.Controllers, status)
	}
	return &controllersResponse{overview}, nil
}

func controllerRole(c api.ControllerRecord) string {
	switch {
	case !c.Up:
		return "unreachable"
	case c.Leader:
		return "leader"
	case c.Voter:
		return "follower"
	}
	return "nonvoter"
}
