package ctld

import (
	"testing"

	"muster/api"
	"muster/api/identity"
	"muster/api/pb"
	"muster/internal/wire"
)

// The routes hold the replicas' secrets.
func TestAuthz_OnlyGatewaysGetRoutes(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 1)
	tc.start(tc.names...)
	leader, _ := tc.waitLeader()
	token := userToken(t, tc.client(identity.Login, "login", leader.cfg.Name), alice)
	root := api.Caller{User: "root", Group: "root"}
	gateway := api.Caller{User: "root", Group: "root", Sender: api.SenderGateway}
	for _, c := range []struct {
		role      identity.Role
		caller    api.Caller
		token     string
		isAllowed bool
	}{
		{identity.Login, gateway, "", true},
		{identity.Controller, gateway, "", true},
		{identity.Login, alice, "", false},
		{identity.Login, root, "", false},
		{identity.Controller, alice, "", false},
		{identity.Login, gateway, token, false},
		{identity.Compute, gateway, "", false},
		{identity.Remote, gateway, "", false},
	} {
		for _, call := range []*api.Call{api.MethodWatchRoutes.NewCall(&api.RouteRequest{}), api.MethodReportLoad.NewCall(&api.LoadReport{Gateway: "g"})} {
			call.Token = c.token
			stream, err := tc.client(c.role, "n1", leader.cfg.Name).Call(t.Context(), &pb.CallRequest{Call: wire.Encode(nil, call), Caller: wire.Encode(nil, &c.caller)})
			if err != nil {
				t.Fatal(err)
			}
			reply, err := stream.Recv()
			if err != nil {
				t.Fatal(err)
			}
			var end api.End
			if err := wire.Decode(reply.End, &end); err != nil {
				t.Fatal(err)
			}
			if isDenied := end.Err != nil && end.Err.Kind == api.ErrDenied; isDenied == c.isAllowed {
				t.Errorf("%s from %s as %+v: got %+v", call.Method, c.role, c.caller, end.Err)
			}
		}
	}
}
