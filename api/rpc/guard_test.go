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

// A node that was told that a login host's certificate is revoked lets it in no more,
// and serves nothing on the connection that it had; nor does a login host speak to a
// revoked node.
func TestNodesRefuseRevokedHosts(t *testing.T) {
	a := authority(t)
	node := issue(t, a, identity.Compute, "n1")
	login := issue(t, a, identity.Login, "login")
	l, err := ListenNode("127.0.0.1:0", node, slog.New(slog.DiscardHandler))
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
	ask := func(conn *grpc.ClientConn) error {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		stream, err := pb.NewControllerClient(conn).Call(ctx, &pb.CallRequest{})
		if err == nil {
			_, err = stream.Recv()
		}
		return err
	}
	dial := func(id *identity.Identity) *grpc.ClientConn {
		conn, err := DialNode(id, "n1", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		return conn
	}
	old := dial(login)
	if err := ask(old); err != nil {
		t.Fatal(err)
	}
	revoke := func(by *identity.Identity, role identity.Role, name string) {
		if err := by.Refuse([]identity.Revocation{{Role: role, Name: name, Through: time.Now().UnixMilli()}}); err != nil {
			t.Fatal(err)
		}
	}
	revoke(node, identity.Login, "login")
	if ask(old) == nil || ask(dial(login)) == nil {
		t.Error("a revoked login host is served")
	}
	time.Sleep(2 * time.Millisecond) // certificates are told apart by the millisecond
	again := issue(t, a, identity.Login, "login")
	if err := ask(dial(again)); err != nil {
		t.Errorf("with a new certificate: %v", err)
	}
	other, err := DialNode(again, "n2", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	if ask(other) == nil {
		t.Error("a login host takes a node for another")
	}
	revoke(again, identity.Compute, "n1")
	if ask(dial(again)) == nil {
		t.Error("a login host speaks to a revoked node")
	}
}

// What one host has under way is bounded, whoever has its key; the others are served.
func TestAHostIsBounded(t *testing.T) {
	b := newBurdens()
	n1 := identity.Peer{Role: identity.Compute, Name: "n1"}
	n2 := identity.Peer{Role: identity.Compute, Name: "n2"}
	long := &pb.CallRequest{Call: make([]byte, maxMessage-100)}
	call := func(who identity.Peer) (end func(), err error) {
		h, err := b.enter(who)
		if err != nil {
			return nil, err
		}
		bytes, err := b.first(t.Context(), who, h, func(m any) error {
			m.(*pb.CallRequest).Call = long.Call
			return nil
		}, &pb.CallRequest{})
		return func() { b.leave(who, h, bytes) }, err
	}
	var ends []func()
	for len(ends) < 2*hostBytes/maxMessage {
		end, err := call(n1)
		ends = append(ends, end)
		if err != nil {
			break
		}
	}
	if held := len(ends) - 1; held != hostBytes/(maxMessage-100) {
		t.Errorf("%d of the longest calls of a host are held, want %d MB", held, hostBytes>>20)
	}
	end, err := call(n2)
	if err != nil {
		t.Errorf("another host: %v", err)
	}
	for _, end := range append(ends, end) {
		end()
	}
	if len(b.all) != 0 {
		t.Errorf("%d hosts are remembered that have nothing under way", len(b.all))
	}
}

// scold refuses all calls.
type scold struct {
	pb.UnimplementedControllerServer
}

func (scold) Call(_ *pb.CallRequest, stream grpc.ServerStreamingServer[pb.CallReply]) error {
	Refuse(stream.Context())
	return stream.Send(&pb.CallReply{})
}

// A host that makes one call after the other which it may not make is served so many a second.
func TestRefusedCallsAreSlow(t *testing.T) {
	a := authority(t)
	l := serveWith(t, a, scold{})
	conn, err := Dial(issue(t, a, identity.Compute, "n1"), l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	const calls = 200
	begun := time.Now()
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
	if took, want := time.Since(begun), (calls-1)*refusedWait; took < want {
		t.Errorf("%d refused calls took %s, want %s at least", calls, took, want)
	}
}

// Raft hears no more of a controller whose certificate is revoked, also on a connection that
// it had, and a host that was told of it leaves that controller.
func TestRevokedControllersAreLeft(t *testing.T) {
	a := authority(t)
	l := serve(t, a)
	stolen := issue(t, a, identity.Controller, "c2")
	login := issue(t, a, identity.Login, "login")
	revoke := func(by *identity.Identity, name string) {
		if err := by.Refuse([]identity.Revocation{{Role: identity.Controller, Name: name, Through: time.Now().UnixMilli()}}); err != nil {
			t.Fatal(err)
		}
	}
	raft, err := DialRaft(stolen, l.Addr().String(), 10*time.Second)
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
		t.Errorf("raft hears %d bytes of a revoked controller, %v", n, err)
	}
	conn, err := Dial(login, l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ask := func() error {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		stream, err := pb.NewControllerClient(conn).Call(ctx, &pb.CallRequest{})
		if err == nil {
			_, err = stream.Recv()
		}
		return err
	}
	if err := ask(); err != nil {
		t.Fatal(err)
	}
	revoke(login, "c1")
	if ask() == nil || ask() == nil {
		t.Error("a host speaks with a revoked controller")
	}
}
