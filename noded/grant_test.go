package noded

import (
	"cmp"
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"muster/api"
	"muster/api/pb"
	"muster/internal/wire"
	"muster/job"
)

// Access to a node's port is not enough to run a step: the grant must be signed by a controller,
// unexpired, and valid for this node and for the job's user.
func TestStep_RequiresValidGrant(t *testing.T) {
	t.Parallel()
	s := newTestNode(t, func(c *Config) {
		c.Verify = func(message, signature, _ []byte) error {
			if string(signature) != "signed "+string(message) {
				return errors.New("not signed by a controller")
			}
			return nil
		}
	})
	s.launch(1, "echo up; sleep 600", stdout("o"))
	s.waitForOutput("o", "up")
	client := stepClient(t, s.node.attempts.Steps.Handler(t.Context()))
	soon := job.NewTime(time.Now().Add(time.Minute))
	for _, c := range []struct {
		what   string
		change func(*api.Grant)
		forged bool
		want   string
	}{
		{"valid grant", func(*api.Grant) {}, false, ""},
		{"tampered grant", func(*api.Grant) {}, true, "not signed by a controller"},
		{"a grant for another node", func(g *api.Grant) { g.Nodes[0].Name = "n2" }, false, "is not for node n1"},
		{"an old grant", func(g *api.Grant) { g.Expires = 1 }, false, "has expired"},
		{"another user's job", func(g *api.Grant) { g.UID++ }, false, "does not accept steps"},
	} {
		g := &api.Grant{Job: 1, UID: s.uid, Expires: soon, Tasks: 1, Nodes: []api.GrantNode{{Name: "n1", Tasks: []uint32{0}}}}
		c.change(g)
		start := &api.StepStart{Programs: []api.Program{{Args: []string{"/bin/true"}}}, Dir: "/"}
		start.Grant = wire.Encode(nil, g)
		start.Signature = append([]byte("signed "), start.Grant...)
		if c.forged {
			g.UID = 0
			start.Grant = wire.Encode(nil, g)
		}
		got := runStep(t, client, &pb.StepStreamRequest{Start: wire.Encode(nil, start)})
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: %q, want %q", c.what, got, c.want)
		}
	}
}

// stepClient serves node and connects to it without TLS, which api/rpc tests separately.
func stepClient(t *testing.T, node pb.NodeServer) pb.NodeClient {
	t.Helper()
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	pb.RegisterNodeServer(server, node)
	go server.Serve(lis)
	t.Cleanup(server.Stop)
	conn, err := grpc.NewClient(lis.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return pb.NewNodeClient(conn)
}

// runStep runs a step and returns the failure reason, or "" if its task succeeded.
func runStep(t *testing.T, client pb.NodeClient, up *pb.StepStreamRequest) (reason string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	stream, err := client.Step(ctx)
	if err == nil {
		err = stream.Send(up)
	}
	reason = "the task did not succeed"
	for err == nil {
		var m *pb.StepStreamReply
		if m, err = stream.Recv(); err != nil {
			break
		}
		e := new(api.StepEvent)
		if err = wire.Decode(m.Event, e); err != nil {
			break
		}
		if e.Exit != nil && *e.Exit == (api.TaskExit{Usage: e.Exit.Usage}) {
			reason = ""
		}
		if e.Lost != "" || e.Done {
			return cmp.Or(e.Lost, reason)
		}
	}
	t.Fatal(err)
	return ""
}
