package agent

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	osuser "os/user"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	"muster/api"
	"muster/api/identity"
	"muster/api/pb"
	"muster/api/rpc"
	"muster/internal/nss"
	"muster/internal/retry"
	"muster/internal/wire"
	"muster/job"
)

// idleController serves only the subscription that every agent opens by itself. An agent takes the end of that stream
// for a failure of the controller, and routes the test's requests elsewhere.
type idleController struct {
	pb.UnimplementedControllerServer
}

func (idleController) Revocations(_ *pb.RevocationsRequest, s grpc.ServerStreamingServer[pb.RevocationsReply]) error {
	for {
		if err := s.Send(&pb.RevocationsReply{}); err != nil {
			return err
		}
		select {
		case <-s.Context().Done():
			return nil
		case <-time.After(api.LongPollKeepalive):
		}
	}
}

// fakeController answers requests with a function supplied by the test.
type fakeController struct {
	idleController
	addr   string
	answer func(call *api.Call, caller *api.Caller, s grpc.ServerStreamingServer[pb.CallReply]) *api.End
	server *grpc.Server
	port   *rpc.Listener
}

func (f *fakeController) Call(r *pb.CallRequest, s grpc.ServerStreamingServer[pb.CallReply]) error {
	call := new(api.Call)
	caller := new(api.Caller)
	if err := errors.Join(wire.Decode(r.Call, call), wire.Decode(r.Caller, caller)); err != nil {
		return err
	}
	if end := f.answer(call, caller, s); end != nil {
		return s.Send(&pb.CallReply{End: wire.Encode(nil, end)})
	}
	return errors.New("no answer")
}

// stop stops the controller abruptly, as in a crash.
func (f *fakeController) stop() {
	f.server.Stop()
	f.port.Close()
}

// testCluster is a certificate authority with controllers and one agent.
type testCluster struct {
	t     testing.TB
	ca    *identity.Authority
	agent *Agent
	path  string
	adopt func(context.Context, *api.AdoptRequest) (job.ID, error) // Config.Adopt

	controllerName string // in the certificate of the next controller to be started
}

func newTestCluster(t testing.TB) *testCluster {
	ca, err := identity.NewAuthority("test", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	return &testCluster{t: t, ca: ca, controllerName: "c"}
}

func (s *testCluster) identity(role identity.Role, name string) *identity.Identity {
	dir := filepath.Join(s.t.TempDir(), name)
	if err := s.ca.Issue(dir, role, name, time.Now()); err != nil {
		s.t.Fatal(err)
	}
	id, err := identity.Load(dir)
	if err != nil {
		s.t.Fatal(err)
	}
	return id
}

// startController starts a fake controller at addr, or on a free loopback port if addr is "".
func (s *testCluster) startController(addr string, answer func(*api.Call, *api.Caller, grpc.ServerStreamingServer[pb.CallReply]) *api.End) *fakeController {
	s.t.Helper()
	return s.startServer(addr, nil, answer)
}

// startServer is like startController but serves impl instead, unless that is nil.
func (s *testCluster) startServer(addr string, impl pb.ControllerServer, answer func(*api.Call, *api.Caller, grpc.ServerStreamingServer[pb.CallReply]) *api.End) *fakeController {
	s.t.Helper()
	if addr == "" {
		addr = "127.0.0.1:0"
	}
	port, err := rpc.NewTransport(s.identity(identity.Controller, s.controllerName)).Listen(addr, slog.New(slog.DiscardHandler))
	if err != nil {
		s.t.Fatal(err)
	}
	f := &fakeController{addr: port.Addr().String(), answer: answer, server: rpc.NewServer(), port: port}
	if impl == nil {
		impl = f
	}
	pb.RegisterControllerServer(f.server, impl)
	var serving sync.WaitGroup
	serving.Go(func() { f.server.Serve(port.GRPC()) })
	s.t.Cleanup(func() {
		f.stop()
		serving.Wait()
	})
	return f
}

// startAgent runs the agent with the given controllers until the test ends.
func (s *testCluster) startAgent(controllers ...string) {
	s.t.Helper()
	s.path = filepath.Join(s.t.TempDir(), "a.sock")
	names := nss.NewResolver(nss.System{}, time.Now)
	s.t.Cleanup(names.Close)
	a, err := Listen(Config{Names: names, Socket: s.path, Host: "login", Identity: s.identity(identity.Login, "login"),
		Controllers: controllers, Log: slog.New(slog.DiscardHandler), Adopt: s.adopt})
	if err != nil {
		s.t.Fatal(err)
	}
	s.agent = a
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- a.Serve(ctx) }()
	s.t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			s.t.Error(err)
		}
	})
}

func (s *testCluster) client() *api.Client {
	c := api.New(s.path)
	s.t.Cleanup(func() { c.Close() })
	return c
}

func endAt(n uint64) *api.End { return &api.End{Index: n} }

func TestAgent_CallerFromPeerCredentials(t *testing.T) {
	s := newTestCluster(t)
	callers := make(chan *api.Caller, 1)
	c := s.startController("", func(call *api.Call, caller *api.Caller, _ grpc.ServerStreamingServer[pb.CallReply]) *api.End {
		callers <- caller
		return endAt(1)
	})
	s.startAgent(c.addr)
	if _, err := s.client().Do(&api.Call{Method: api.MethodSubmit.Name}, nil); err != nil {
		t.Fatal(err)
	}
	me, err := osuser.Current()
	if err != nil {
		t.Fatal(err)
	}
	got := <-callers
	if int(got.UID) != os.Getuid() || int(got.GID) != os.Getgid() || int(got.PID) != os.Getpid() ||
		got.User != me.Username || got.Host != "login" {
		t.Errorf("got %+v, want user %s, pid %d", got, me.Username, os.Getpid())
	}
}

func TestAgent_StreamsResponses(t *testing.T) {
	s := newTestCluster(t)
	part := bytes.Repeat([]byte("x"), 1<<20)
	c := s.startController("", func(call *api.Call, _ *api.Caller, r grpc.ServerStreamingServer[pb.CallReply]) *api.End {
		r.Send(&pb.CallReply{}) // a keepalive, which is not part of the response
		r.Send(&pb.CallReply{Chunk: call.Body})
		for range 20 {
			r.Send(&pb.CallReply{Chunk: part})
		}
		return endAt(9)
	})
	s.startAgent(c.addr)
	body := bytes.Repeat([]byte("b"), 3<<20)
	chunks, end, err := s.client().ReadAll(&api.Call{Method: api.MethodJobs.Name, Body: body})
	if err != nil {
		t.Fatal(err)
	}
	if len(chunks) != 21 || !bytes.Equal(chunks[0], body) || !bytes.Equal(chunks[20], part) || end.Index != 9 {
		t.Errorf("%d chunks, end %+v", len(chunks), end)
	}
}

func TestAgent_ReadYourWrites(t *testing.T) {
	s := newTestCluster(t)
	mins := make(chan uint64, 1)
	answer := func(call *api.Call, _ *api.Caller, _ grpc.ServerStreamingServer[pb.CallReply]) *api.End {
		if call.Method == api.MethodSubmit.Name {
			return endAt(42)
		}
		mins <- call.MinIndex
		return endAt(50)
	}
	s.startAgent(s.startController("", answer).addr)
	for _, c := range []struct {
		method string
		min    uint64 // MinIndex of the request
		want   uint64
	}{{api.MethodJobs.Name, 0, 0}, {api.MethodSubmit.Name, 0, 0}, {api.MethodJobs.Name, 0, 42}, {api.MethodJobs.Name, 41, 42}, {api.MethodJobs.Name, 60, 60}} {
		// Use a new connection each time: the index belongs to the user.
		if _, err := s.client().Do(&api.Call{Method: c.method, MinIndex: c.min}, nil); err != nil {
			t.Fatal(err)
		}
		if c.method == api.MethodSubmit.Name {
			continue
		}
		if got := <-mins; got != c.want {
			t.Errorf("read with MinIndex %d was forwarded with %d, want %d", c.min, got, c.want)
		}
	}
}

func TestAgent_FailsOver(t *testing.T) {
	s := newTestCluster(t)
	var first, second atomic.Int32
	a := s.startController("", func(*api.Call, *api.Caller, grpc.ServerStreamingServer[pb.CallReply]) *api.End {
		first.Add(1)
		return endAt(1)
	})
	b := s.startController("", func(*api.Call, *api.Caller, grpc.ServerStreamingServer[pb.CallReply]) *api.End {
		second.Add(1)
		return endAt(2)
	})
	s.startAgent(a.addr, b.addr)
	client := s.client()
	do := func() {
		t.Helper()
		if _, err := client.Do(&api.Call{Method: api.MethodSubmit.Name}, nil); err != nil {
			t.Fatal(err)
		}
	}
	do()
	a.stop()
	do()
	do()
	if second.Load() < 2 {
		t.Errorf("the second controller answered %d calls, the first %d", second.Load(), first.Load())
	}
	b.stop()
	s.startController(a.addr, a.answer) // restarts while a request is waiting
	do()
}

func TestAgent_PrefersKnownLeader(t *testing.T) {
	s := newTestCluster(t)
	var leaderCalls, followerCalls atomic.Int32
	leader := s.startController("", func(*api.Call, *api.Caller, grpc.ServerStreamingServer[pb.CallReply]) *api.End {
		leaderCalls.Add(1)
		return endAt(1)
	})
	follower := s.startController("", func(*api.Call, *api.Caller, grpc.ServerStreamingServer[pb.CallReply]) *api.End {
		followerCalls.Add(1)
		return &api.End{Index: 1, Leader: leader.addr}
	})
	s.startAgent(follower.addr, leader.addr)
	s.agent.upstream.setLeader(follower.addr)
	for _, c := range s.agent.upstream.conns { // pick skips controllers that are not connected yet
		waitForState(t, c.conn, connectivity.Ready, false)
	}
	for range 5 {
		if _, err := s.client().Do(&api.Call{Method: api.MethodSubmit.Name}, nil); err != nil {
			t.Fatal(err)
		}
	}
	if leaderCalls.Load() < 4 {
		t.Errorf("the leader was asked %d times, the follower %d", leaderCalls.Load(), followerCalls.Load())
	}
}

func TestAgent_RetriesWithSameRequestID(t *testing.T) {
	s := newTestCluster(t)
	var ids []([16]byte)
	var ages []uint64
	c := s.startController("", func(call *api.Call, _ *api.Caller, _ grpc.ServerStreamingServer[pb.CallReply]) *api.End {
		ages = append(ages, call.AgeMS)
		ids = append(ids, call.RequestID)
		if len(ids) < 4 {
			return &api.End{Err: api.Errorf(api.ErrUnavailable, "no leader")}
		}
		return endAt(1)
	})
	s.startAgent(c.addr)
	if _, err := s.client().Do(&api.Call{Method: api.MethodSubmit.Name}, nil); err != nil {
		t.Fatal(err)
	}
	for _, id := range ids {
		if id != ids[0] {
			t.Errorf("retries used different request IDs: %x", ids)
		}
	}
	for i := 1; i < len(ages); i++ { // controllers recognize a retry by its age
		if ages[i] <= ages[i-1] {
			t.Errorf("request ages = %d ms, want increasing", ages)
			break
		}
	}
}

func TestAgent_ForwardsErrors(t *testing.T) {
	s := newTestCluster(t)
	c := s.startController("", func(*api.Call, *api.Caller, grpc.ServerStreamingServer[pb.CallReply]) *api.End {
		return &api.End{Err: &api.Error{Kind: api.ErrNotFound, Text: "Invalid job id specified", Hint: "hint"}}
	})
	s.startAgent(c.addr)
	_, err := s.client().Do(&api.Call{Method: api.MethodCancel.Name}, nil)
	var refused *api.Error
	if !errors.As(err, &refused) || refused.Kind != api.ErrNotFound || refused.Hint != "hint" {
		t.Errorf("got %v", err)
	}
}

func TestAgent_CancelsOnHangup(t *testing.T) {
	s := newTestCluster(t)
	begun := make(chan struct{})
	ended := make(chan struct{})
	c := s.startController("", func(call *api.Call, _ *api.Caller, r grpc.ServerStreamingServer[pb.CallReply]) *api.End {
		close(begun)
		<-r.Context().Done()
		close(ended)
		return endAt(1)
	})
	s.startAgent(c.addr)
	raw, err := net.Dial("unix", s.path)
	if err != nil {
		t.Fatal(err)
	}
	if err := api.WriteFrame(raw, api.FrameCall, wire.Encode(nil, &api.Call{Method: api.MethodWaitJob.Name})); err != nil {
		t.Fatal(err)
	}
	<-begun
	raw.Close()
	<-ended
}

func TestAgent_StopsRetryingAWriteWhoseClientHasLeft(t *testing.T) {
	s := newTestCluster(t)
	c := s.startController("", func(*api.Call, *api.Caller, grpc.ServerStreamingServer[pb.CallReply]) *api.End {
		return &api.End{Err: api.Errorf(api.ErrUnavailable, "no leader")}
	})
	s.startAgent(c.addr)
	raw, err := net.Dial("unix", s.path)
	if err != nil {
		t.Fatal(err)
	}
	defer raw.Close()
	if err := api.WriteFrame(raw, api.FrameCall, wire.Encode(nil, &api.Call{Method: api.MethodSubmit.Name})); err != nil {
		t.Fatal(err)
	}
	if err := raw.(*net.UnixConn).CloseWrite(); err != nil { // to the agent, the same as an exit
		t.Fatal(err)
	}
	for in := bufio.NewReader(raw); ; {
		kind, _, err := api.ReadFrame(in, nil)
		if err != nil {
			return
		}
		if kind == api.FrameEnd {
			t.Fatal("the agent has used up its retries, want it to drop the request")
		}
	}
}

func TestAgent_SurvivesGarbage(t *testing.T) {
	s := newTestCluster(t)
	c := s.startController("", func(*api.Call, *api.Caller, grpc.ServerStreamingServer[pb.CallReply]) *api.End { return endAt(1) })
	s.startAgent(c.addr)
	for _, junk := range []string{"GET / HTTP/1.1\r\n\r\n", "\x00\x00\x00\x02\x09x", "\x00\x00\x00\x03\x01\xff\xff", "\x00"} {
		raw, err := net.Dial("unix", s.path)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := raw.Write([]byte(junk)); err != nil {
			t.Fatal(err)
		}
		raw.(*net.UnixConn).CloseWrite()
		var response bytes.Buffer
		response.ReadFrom(raw) // returns when the agent closes the connection
		raw.Close()
	}
	if _, err := s.client().Do(&api.Call{Method: api.MethodSubmit.Name}, nil); err != nil {
		t.Error(err)
	}
}

func TestUserTable_LimitsConnections(t *testing.T) {
	u := newUserTable()
	for range maxUserConnections {
		if u.connect(7) == nil {
			t.Fatal("refused too early")
		}
	}
	if u.connect(7) != nil {
		t.Error("connection over the limit was accepted")
	}
	if u.connect(8) == nil {
		t.Error("another user was refused")
	}
	u.disconnect(u.all[7], false)
	if u.connect(7) == nil {
		t.Error("connection refused after another was closed")
	}
}

func TestUserTable_LimitsSteps(t *testing.T) {
	u := newUserTable()
	for i := range maxStepConnections {
		if !u.countAsStep(u.connect(7)) {
			t.Fatalf("step %d was refused", i)
		}
	}
	other := u.connect(8)
	if u.countAsStep(other) {
		t.Error("a step over the limit is exempt")
	}
	u.disconnect(u.all[7], true)
	if !u.countAsStep(other) {
		t.Error("a step that has ended still counts")
	}
}

// Most of the steps are between two requests. The keepalives of thousands in flight are too much for a busy host.
func TestAgent_StepsLeaveRoomForCommands(t *testing.T) {
	const inFlight = maxUserConnections
	s := newTestCluster(t)
	var holdsRequests atomic.Bool
	c := s.startController("", func(call *api.Call, _ *api.Caller, r grpc.ServerStreamingServer[pb.CallReply]) *api.End {
		if call.Method != api.MethodStep.Name {
			return endAt(1)
		}
		for holdsRequests.Load() && r.Send(&pb.CallReply{}) == nil {
			retry.Wait(r.Context(), api.LongPollKeepalive/2)
		}
		return &api.End{Err: api.Reject(api.ErrState, api.CodeNodesBusy)}
	})
	s.startAgent(c.addr)
	for i := range maxStepConnections {
		holdsRequests.Store(i >= maxStepConnections-inFlight)
		raw, err := net.Dial("unix", s.path)
		if err != nil {
			t.Fatal(err)
		}
		defer raw.Close()
		if err := api.WriteFrame(raw, api.FrameCall, wire.Encode(nil, &api.Call{Method: api.MethodStep.Name})); err != nil {
			t.Fatal(err)
		}
		kind, payload, err := api.ReadFrame(bufio.NewReader(raw), nil)
		if err != nil {
			t.Fatalf("no response to step %d: %v", i, err)
		}
		if kind == api.FrameKeepalive {
			continue
		}
		var end api.End
		if err := wire.Decode(payload, &end); err != nil || end.Err == nil || end.Err.Errno != api.CodeNodesBusy {
			t.Fatalf("step %d: got %+v and error %v, want it to wait", i, end, err)
		}
	}
	if _, err := s.client().Do(&api.Call{Method: api.MethodJobs.Name}, nil); err != nil {
		t.Error(err)
	}
}

func TestAgent_RefusedStepsCountAsCommands(t *testing.T) {
	s := newTestCluster(t)
	c := s.startController("", func(*api.Call, *api.Caller, grpc.ServerStreamingServer[pb.CallReply]) *api.End {
		return &api.End{Err: api.Errorf(api.ErrNotFound, "no such job")}
	})
	s.startAgent(c.addr)
	for i := range 2 * maxUserConnections {
		raw, err := net.Dial("unix", s.path)
		if err != nil {
			t.Fatal(err)
		}
		defer raw.Close()
		_ = api.WriteFrame(raw, api.FrameCall, wire.Encode(nil, &api.Call{Method: api.MethodStep.Name})) // fails once refused
		var end api.End
		if _, payload, err := api.ReadFrame(bufio.NewReader(raw), nil); err != nil || wire.Decode(payload, &end) != nil {
			t.Fatalf("no response on connection %d: %v", i, err)
		}
		if end.Err.Kind == api.ErrBusy {
			return
		}
	}
	t.Error("a user without a job holds twice as many connections as allowed")
}

func TestSocket(t *testing.T) {
	s := newTestCluster(t)
	c := s.startController("", func(*api.Call, *api.Caller, grpc.ServerStreamingServer[pb.CallReply]) *api.End { return endAt(1) })
	s.startAgent(c.addr)
	info, err := os.Stat(s.path)
	if err != nil || info.Mode().Perm() != 0o666 {
		t.Errorf("mode of the socket: %v, %v", info, err)
	}
	if _, err := listen(s.path); err == nil || !strings.Contains(err.Error(), "another agent") {
		t.Errorf("a second agent on one path: got %v", err)
	}
	if _, err := listen("/" + strings.Repeat("x", 110)); err == nil || !strings.Contains(err.Error(), "shorter") {
		t.Errorf("a path that is too long: got %v", err)
	}
	dead := filepath.Join(t.TempDir(), "dead.sock")
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: dead, Net: "unix"})
	if err != nil {
		t.Fatal(err)
	}
	l.SetUnlinkOnClose(false)
	l.Close()
	replaced, err := listen(dead)
	if err != nil {
		t.Fatalf("replace a stale socket: %v", err)
	}
	replaced.Close()
}

// BenchmarkCall measures a write through the agent to a controller, with a new client connection
// each time, as sbatch does.
func BenchmarkCall(b *testing.B) {
	s := newTestCluster(b)
	c := s.startController("", func(*api.Call, *api.Caller, grpc.ServerStreamingServer[pb.CallReply]) *api.End { return endAt(1) })
	s.startAgent(c.addr)
	body := make([]byte, 8<<10)
	for b.Loop() {
		client := api.New(s.path)
		if _, err := client.Do(&api.Call{Method: api.MethodSubmit.Name, Body: body}, nil); err != nil {
			b.Fatal(err)
		}
		client.Close()
	}
}

func TestCountsTowardLimit(t *testing.T) {
	if !countsTowardLimit(api.MethodWaitJob.Name, largeFrameBytes, false) || countsTowardLimit(api.MethodWaitJob.Name, 100, true) ||
		!countsTowardLimit(api.MethodStep.Name, maxUncountedBytes, true) || countsTowardLimit(api.MethodRun.Name, largeFrameBytes, true) {
		t.Error("want long-running requests to count only if they are large and held by a controller")
	}
}

func TestAgent_PanicFailsOnlyItsRequest(t *testing.T) {
	s := newTestCluster(t)
	s.adopt = func(context.Context, *api.AdoptRequest) (job.ID, error) { panic("planted") }
	s.startAgent("127.0.0.1:1")
	for range 2 {
		call := &api.Call{Method: api.MethodAdopt.Name, Body: wire.Encode(nil, &api.AdoptRequest{UID: uint32(os.Getuid())})}
		_, err := s.client().Do(call, func([]byte) error { return nil })
		if apiErr, ok := errors.AsType[*api.Error](err); !ok || apiErr.Kind != api.ErrInternal {
			t.Fatalf("got %v, want an internal error", err)
		}
	}
}

func TestListen_RefusesDirectoryThatUsersCanWrite(t *testing.T) {
	dir := t.TempDir()
	if err := os.Chmod(dir, 0o777); err != nil {
		t.Fatal(err)
	}
	if l, err := listen(filepath.Join(dir, "a.sock")); err == nil {
		l.Close()
		t.Error("the agent listens where any user can replace its socket")
	}
}
