package noded

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync/atomic"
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

const revokedText = "the certificate is revoked"

// acceptGrantsUntil makes a node accept every grant until isRevoked is set, and none from then on.
func acceptGrantsUntil(isRevoked *atomic.Bool) func(*Config) {
	return func(c *Config) {
		c.Verify = func(_, _, _ []byte) error {
			if isRevoked.Load() {
				return errors.New(revokedText)
			}
			return nil
		}
	}
}

func TestStep_IsResumedOnlyUnderItsOwnGrantOnceTheSignerIsRevoked(t *testing.T) {
	t.Parallel()
	var isRevoked atomic.Bool
	s := newTestNode(t, acceptGrantsUntil(&isRevoked))
	step := s.startContainerStep(1, new(api.StepStart), "cd "+s.work+"; echo up >> runs; until [ -e go ]; do sleep 0.02; done; echo done")
	s.waitForOutput("runs", "up")
	isRevoked.Store(true)
	expectRefusals := func() {
		t.Helper()
		forged, replayed := *step.start, *step.start
		forged.Resume = new(api.StepResume)
		forged.Signature = []byte("made with the stolen key")
		replayed.Resume = nil
		for what, start := range map[string]*api.StepStart{"a forged grant": &forged, "a second launch": &replayed} {
			other := &testStep{s: s, start: start}
			other.connect()
			if other.wait(); !strings.Contains(other.lost, revokedText) {
				t.Errorf("%s ended with %q, want a refusal", what, other.lost)
			}
		}
	}
	step.start.Resume = new(api.StepResume)
	for range 2 {
		expectRefusals()
		s.restartKeepingJob()
		expectRefusals()
		step.connect()
	}
	s.writeFile("go", "")
	step.wait()
	if step.output != "done\n" || !slices.Equal(step.exits, []uint32{0}) || s.output("runs") != "up\n" {
		t.Errorf("the step printed %q, exited with %v and failed with %q, after the runs %q", step.output, step.exits, step.lost, s.output("runs"))
	}
}

func TestStep_InterruptedLaunchIsNotRepeatedOnceTheSignerIsRevoked(t *testing.T) {
	t.Parallel()
	var isRevoked atomic.Bool
	s := newContainerNode(t, acceptGrantsUntil(&isRevoked))
	s.writeFile("hold-start", "")
	step := s.startContainerStep(1, &api.StepStart{Container: &job.Container{Image: "base"}}, "true")
	s.waitForOutput("calls", "start")
	isRevoked.Store(true)
	s.restartKeepingJob()
	s.removeFile("hold-start")
	step.start.Resume = new(api.StepResume)
	step.connect()
	if step.wait(); !strings.Contains(step.lost, revokedText) || len(step.exits) > 0 {
		t.Errorf("the step exited with %v and failed with %q, want a refusal", step.exits, step.lost)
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
