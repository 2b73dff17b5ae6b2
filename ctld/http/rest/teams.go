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

func registerTeams(spec huma.API) {
	registerView(spec, viewrpc.MethodTeams, huma.Operation{
		OperationID: "listTeams", Path: "/ui/teams", Summary: "List the guarantee, demand, fair share and usage of each account",
	})
	register(spec, huma.Operation{
		OperationID: "listQuotas", Method: http.MethodGet, Path: "/quotas", Summary: "List the balances of guarantees, like muster quota --json",
	}, listQuotas)
	register(spec, huma.Operation{
		OperationID: "listBudgets", Method: http.MethodGet, Path: "/budgets", Summary: "List the balances of budgets, like muster quota --budgets --json",
	}, listBudgets)
}

type quotasResponse struct{ Body v1.List[v1.Quota] }

func listQuotas(ctx context.Context, _ *struct{}) (*quotasResponse, error) {
	var list api.AccountingList
	if err := httprpc.Invoke(ctx, httprpc.FromContext(ctx), api.MethodAccountingList, &api.AccountingListQuery{Kinds: api.ListQuotas}, &list); err != nil {
		return nil, err
	}
	return &quotasResponse{convert.Quotas(list.Quotas)}, nil
}

type budgetsResponse struct{ Body v1.List[v1.Budget] }

func listBudgets(ctx context.Context, _ *struct{}) (*budgetsResponse, error) {
	var list api.AccountingList
	if err := httprpc.Invoke(ctx, httprpc.FromContext(ctx), api.MethodAccountingList, &api.AccountingListQuery{Kinds: api.ListQuotas}, &list); err != nil {
		return nil, err
	}
	return &budgetsResponse{convert.Budgets(list.Budgets)}, nil
}
