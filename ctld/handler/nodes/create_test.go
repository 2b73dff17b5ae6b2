package nodes

import (
	"context"
	"errors"
	"strings"
	"testing"

	"muster/accounting"
	"muster/api"
	"muster/ctld/service"
	"muster/internal/wire"
	"muster/test/framework/handlertest"
)

// A compute node can act as an administrator who has a job on it, but must not be able to create
// nodes that way.
func TestCreateNode_DeniedFromComputeNode(t *testing.T) {
	c := newCore(t)
	c.SetAdminLevel(t, "bob", accounting.Administrator)
	req := &api.UpdateRequest{Action: "create", Pairs: []api.Pair{{Name: "NodeName", Value: "n9"}, {Name: "CPUs", Value: "1"}}}
	r := &service.Request{Caller: api.Caller{UID: 1001, User: "bob", Host: "n1", Authority: api.AuthorityUser}, Call: api.Call{Method: api.MethodUpdateNode.Name, Body: wire.Encode(nil, req)}}
	var e *api.Error
	if err := service.Unary(api.MethodUpdateNode, updateNode).Handle(context.Background(), c, r); !errors.As(err, &e) || e.Kind != api.ErrDenied {
		t.Errorf("got %v, want ErrDenied", err)
	}
}

func TestCreateAndDeleteNodes(t *testing.T) {
	const config = `
[limits]
max_node_count = 5
[[node]]
names = "n1"
cpus = 1
memory = 100
[[nodeset]]
name = "set"
feature = "f"
[[partition]]
name = "p"
nodes = "set"`
	c := handlertest.NewFromConfig(t, config, Methods())
	for _, step := range []struct {
		uid         uint32
		line        string
		wantError   string
		wantMembers int
	}{
		{1001, "create NodeName=x1 State=future", "denied", 0},
		{0, "create NodeName=x1", "Only State=FUTURE", 0},
		{0, "create NodeName=x1 State=future CPUs=many", "want a number", 0},
		{0, "create NodeName=x[1-5] State=future", "node table is full", 0},
		{0, "create NodeName=x[1-4] State=cloud CPUs=2 Feature=f", "", 4},
		{1001, "delete NodeName=x1", "denied", 4},
		{0, "delete NodeName=x[2-3]", "", 2},
		{0, "delete NodeName=n1,x1", "Invalid node state", 1},
		{0, "delete NodeName=x1", "Invalid node name", 1},
		{0, "delete NodeName=set", "", 0},
	} {
		words := strings.Fields(step.line)
		req := &api.UpdateRequest{Action: words[0]}
		for _, word := range words[1:] {
			name, value, _ := strings.Cut(word, "=")
			req.Pairs = append(req.Pairs, api.Pair{Name: name, Value: value})
		}
		err := c.Call(t, step.uid, api.MethodUpdateNode, req, &api.ChangeReply{})
		if (err == nil) != (step.wantError == "") || err != nil && !strings.Contains(err.Error(), step.wantError) {
			t.Errorf("%s: got error %v, want %q", step.line, err, step.wantError)
		}
		if got := len(c.Snapshot().Partition("p").Nodes); got != step.wantMembers {
			t.Fatalf("%s: the partition has %d nodes, want %d", step.line, got, step.wantMembers)
		}
	}
	if log := c.AuditLog(); !strings.Contains(log, "x[1-4]") || !strings.Contains(log, "x[2-3]") {
		t.Errorf("the audit log lacks the created or deleted nodes:\n%s", log)
	}
}
