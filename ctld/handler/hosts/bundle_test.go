package hosts

import (
	"context"
	"testing"

	"muster/api"
	"muster/api/pb"
	"muster/ctld/service"
	"muster/test/framework/handlertest"
)

// bundleCore has nodes whose bundle is their name.
type bundleCore struct{ *handlertest.Core }

func (bundleCore) SendCommand(_ context.Context, node string, _ *pb.NodeCommand) (*pb.NodeCommandResult, error) {
	return &pb.NodeCommandResult{Result: &pb.NodeCommandResult_Bundle{Bundle: []byte(node)}}, nil
}

func TestRecordBundle_Authorization(t *testing.T) {
	core := bundleCore{handlertest.New(t)}
	rootOnNode := api.Caller{UID: 65534, Authority: api.AuthorityUser, RootOf: "n1", Host: "n1"}
	for _, test := range []struct {
		name   string
		caller api.Caller
		node   string
		want   string // "" if the request is refused
	}{
		{"administrator", api.Caller{Authority: api.AuthorityLogin, Host: "c1"}, "n2", "n2"},
		{"administrator without a node", api.Caller{Authority: api.AuthorityLogin, Host: "c1"}, "", ""},
		{"root on the node", rootOnNode, "", "n1"},
		{"root on another node", rootOnNode, "n2", ""},
		{"user on the node", api.Caller{Authority: api.AuthorityLogin, UID: 1001, User: "alice", Host: "n1"}, "", ""},
	} {
		reply, err := recordBundle(t.Context(), core, &service.Request{Caller: test.caller}, &api.BundleRequest{Node: test.node})
		if (err != nil) != (test.want == "") || err == nil && string(reply.JSON) != test.want {
			t.Errorf("%s: got %+v and the error %v, want the bundle %q", test.name, reply, err, test.want)
		}
	}
}
