package rest

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"muster/api"
	v1 "muster/api/v1"
	"muster/ctld/gateway"
)

func registerTeams(spec huma.API) {
	registerView(spec, v1.MethodTeams, huma.Operation{
		OperationID: "listTeams", Path: "/teams", Summary: "List the guarantee, demand, fair share and usage of each account",
	})
	register(spec, huma.Operation{
		OperationID: "listQuotas", Method: http.MethodGet, Path: "/quotas", Summary: "List the balances of guarantees, like muster quota --json",
	}, listQuotas)
}

type quotasResponse struct{ Body []v1.Quota }

func listQuotas(ctx context.Context, _ *struct{}) (*quotasResponse, error) {
	var table api.Table
	if err := gateway.Invoke(ctx, gateway.FromContext(ctx), api.MethodAccountingList, &api.TableQuery{Entity: "quota"}, &table); err != nil {
		return nil, err
	}
	quotas, err := v1.ParseQuotas(&table)
	return &quotasResponse{quotas}, err
}
