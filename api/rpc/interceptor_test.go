package rpc

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"

	"muster/api/identity"
	"muster/api/pb"
)

// Once a node knows that a login host's certificate is revoked, it rejects the host's new and
// existing connections. Likewise, a login host does not talk to a revoked node.
func TestNode_RejectsRevokedHosts(t *testing.T) {
	a := newTestAuthority(t)
	node := issue(t, a, identity.Compute, "n1")
	login := issue(t, a, identity.Login, "login")
	l, err := NewTransport(node).ListenNode("127.0.0.1:0", slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	server := NewServer()
	pb.RegisterControllerServer(server, echo{})
	done := make(chan error, 1)
	go func() { done <- server.Serve(l.GRPC()) }()
	t.Cleanup(func() {
		server.Stop()
		l.Close()
		<-done
	})
	invoke := func(conn *grpc.ClientConn) error {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		stream, err := pb.NewControllerClient(conn).Call(ctx, &pb.CallRequest{})
		if err == nil {
			_, err = stream.Recv()
		}
		return err
	}
	dial := func(id *identity.Identity) *grpc.ClientConn {
		conn, err := NewTransport(id).DialNode("n1", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		return conn
	}
	old := dial(login)
	if err := invoke(old); err != nil {
		t.Fatal(err)
	}
	revoke := func(by *identity.Identity, role identity.Role, name string) {
		if err := by.AddRevocations([]identity.Revocation{{Role: role, Name: name, Through: time.Now().UnixMilli()}}); err != nil {
			t.Fatal(err)
		}
	}
	revoke(node, identity.Login, "login")
	if invoke(old) == nil || !IsCertificateRejected(invoke(dial(login))) {
		t.Error("revoked login host was served")
	}
	time.Sleep(2 * time.Millisecond) // issue times have millisecond resolution
	again := issue(t, a, identity.Login, "login")
	if err := invoke(dial(again)); err != nil {
		t.Errorf("with a new certificate: %v", err)
	}
	other, err := NewTransport(again).DialNode("n2", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	if invoke(other) == nil {
		t.Error("login host accepted node n1 as n2")
	}
	revoke(again, identity.Compute, "n1")
	if invoke(dial(again)) == nil {
		t.Error("login host called a revoked node")
	}
}

// feedServer sends a reply for each value from next.
type feedServer struct {
	pb.UnimplementedControllerServer
	next chan struct{}
}

func (s feedServer) Call(_ *pb.CallRequest, stream grpc.ServerStreamingServer[pb.CallReply]) error {
	for range s.next {
		if err := stream.Send(&pb.CallReply{}); err != nil {
			return err
		}
	}
	return nil
}

// A host that only listens, as a gateway does for its routes, gets nothing more once it is revoked.
func TestRevocation_EndsStreamToListeningHost(t *testing.T) {
	a := newTestAuthority(t)
	feed := feedServer{next: make(chan struct{}, 1)}
	defer close(feed.next)
	l := serveWith(t, a, feed)
	conn, err := NewTransport(issue(t, a, identity.Login, "login")).Dial(l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	stream, err := pb.NewControllerClient(conn).Call(t.Context(), &pb.CallRequest{})
	if err != nil {
		t.Fatal(err)
	}
	feed.next <- struct{}{}
	if _, err := stream.Recv(); err != nil {
		t.Fatal(err)
	}
	if err := l.id.AddRevocations([]identity.Revocation{{Role: identity.Login, Name: "login", Through: time.Now().UnixMilli()}}); err != nil {
		t.Fatal(err)
	}
	feed.next <- struct{}{}
	if _, err := stream.Recv(); err == nil {
		t.Error("the revoked host has received another message")
	}
}

// One host's in-flight requests are limited, even if its key is stolen, and other hosts are still
// served.
func TestQuota_LimitsBytesPerHost(t *testing.T) {
	b := newQuotaTable()
	n1 := identity.Peer{Role: identity.Compute, Name: "n1"}
	n2 := identity.Peer{Role: identity.Compute, Name: "n2"}
	long := &pb.CallRequest{Call: make([]byte, maxMessageSize-100)}
	call := func(who identity.Peer) (end func(), err error) {
		h, err := b.openStream(who)
		if err != nil {
			return nil, err
		}
		bytes, err := b.readFirstMessage(t.Context(), who, h, func(m any) error {
			m.(*pb.CallRequest).Call = long.Call
			return nil
		}, &pb.CallRequest{})
		return func() { b.closeStream(who, h, bytes) }, err
	}
	var ends []func()
	for len(ends) < 2*maxHostBytes/maxMessageSize {
		end, err := call(n1)
		ends = append(ends, end)
		if err != nil {
			break
		}
	}
	if held := len(ends) - 1; held != maxHostBytes/(maxMessageSize-100) {
		t.Errorf("host has %d maximum-size calls in flight, want a total of %d MB", held, maxHostBytes>>20)
	}
	end, err := call(n2)
	if err != nil {
		t.Errorf("another host: %v", err)
	}
	for _, end := range append(ends, end) {
		end()
	}
	if len(b.hosts) != 0 {
		t.Errorf("%d idle hosts still have a quota entry, want 0", len(b.hosts))
	}
}

// denyingServer treats every call as forbidden.
type denyingServer struct {
	pb.UnimplementedControllerServer
}

func (denyingServer) Call(_ *pb.CallRequest, stream grpc.ServerStreamingServer[pb.CallReply]) error {
	ThrottleDenial(stream.Context())
	return stream.Send(&pb.CallReply{})
}

// Forbidden calls from one host are answered at a limited rate.
func TestThrottleDenial_LimitsRate(t *testing.T) {
	a := newTestAuthority(t)
	l := serveWith(t, a, denyingServer{})
	conn, err := NewTransport(issue(t, a, identity.Compute, "n1")).Dial(l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	const calls = 200
	start := time.Now()
	var callers sync.WaitGroup
	for range calls {
		callers.Go(func() {
			stream, err := pb.NewControllerClient(conn).Call(t.Context(), &pb.CallRequest{})
			if err == nil {
				_, err = stream.Recv()
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
	callers.Wait()
	if took, want := time.Since(start), (calls-1)*denialInterval; took < want {
		t.Errorf("%d denied calls took %s, want at least %s", calls, took, want)
	}
}

// Raft stops receiving from a revoked controller, even on an existing connection, and a host that
// learns of the revocation stops using that controller.
func TestRevocation_DisconnectsController(t *testing.T) {
	a := newTestAuthority(t)
	l := serve(t, a)
	stolen := issue(t, a, identity.Controller, "c2")
	login := issue(t, a, identity.Login, "login")
	revoke := func(by *identity.Identity, name string) {
		if err := by.AddRevocations([]identity.Revocation{{Role: identity.Controller, Name: name, Through: time.Now().UnixMilli()}}); err != nil {
			t.Fatal(err)
		}
	}
	raft, err := NewTransport(stolen).DialRaft(l.Addr().String(), 10*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	defer raft.Close()
	served, err := l.Raft().Accept()
	if err != nil {
		t.Fatal(err)
	}
	revoke(l.id, "c2")
	if _, err := raft.Write([]byte("append")); err != nil {
		t.Fatal(err)
	}
	if n, err := served.Read(make([]byte, 6)); n != 0 || !errors.Is(err, identity.ErrRefused) {
		t.Errorf("read from revoked controller: got %d bytes, %v; want 0, ErrRefused", n, err)
	}
	conn, err := NewTransport(login).Dial(l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	invoke := func() error {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		stream, err := pb.NewControllerClient(conn).Call(ctx, &pb.CallRequest{})
		if err == nil {
			_, err = stream.Recv()
		}
		return err
	}
	if err := invoke(); err != nil {
		t.Fatal(err)
	}
	revoke(login, "c1")
	for range 2 {
		if invoke() == nil {
			t.Error("host called a revoked controller")
		}
	}
}
