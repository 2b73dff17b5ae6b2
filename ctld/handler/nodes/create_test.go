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

// A compute node may speak for an administrator who has a job there. That makes no nodes.
func TestNobodyMakesNodesFromAComputeNode(t *testing.T) {
	c := newCore(t)
	c.Admin(t, "bob", accounting.Administrator)
	ask := &api.UpdateRequest{Action: "create", Pairs: []api.Pair{{Name: "NodeName", Value: "n9"}, {Name: "CPUs", Value: "1"}}}
	r := &service.Request{Caller: api.Caller{UID: 1001, User: "bob", Host: "n1", Plain: true}, Call: api.Call{Method: api.MethodUpdateNode, Body: wire.Encode(nil, ask)}}
	var e *api.Error
	if err := updateNode(context.Background(), c, r); !errors.As(err, &e) || e.Kind != api.ErrDenied {
		t.Errorf("got %v, want a refusal", err)
	}
}
