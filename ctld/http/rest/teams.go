package rest

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"muster/api"
	v1 "muster/api/v1"
	"muster/ctld/http/httprpc"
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
	var list api.AccountingList
	if err := httprpc.Invoke(ctx, httprpc.FromContext(ctx), api.MethodAccountingList, &api.AccountingListQuery{Kinds: api.ListQuotas}, &list); err != nil {
		return nil, err
	}
	return &quotasResponse{v1.NewQuotas(list.Quotas)}, nil
}
