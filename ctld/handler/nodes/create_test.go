package nodes

import (
	"context"
	"errors"
	"testing"

	"muster/accounting"
	"muster/api"
	"muster/ctld/service"
	"muster/internal/wire"
)

// A compute node can act as an administrator who has a job on it, but must not be able to create
// nodes that way.
func TestCreateNode_DeniedFromComputeNode(t *testing.T) {
	c := newCore(t)
	c.SetAdminLevel(t, "bob", accounting.Administrator)
	req := &api.UpdateRequest{Action: "create", Pairs: []api.Pair{{Name: "NodeName", Value: "n9"}, {Name: "CPUs", Value: "1"}}}
	r := &service.Request{Caller: api.Caller{UID: 1001, User: "bob", Host: "n1", Unprivileged: true}, Call: api.Call{Method: api.MethodUpdateNode, Body: wire.Encode(nil, req)}}
	var e *api.Error
	if err := updateNode(context.Background(), c, r); !errors.As(err, &e) || e.Kind != api.ErrDenied {
		t.Errorf("got %v, want ErrDenied", err)
	}
}
