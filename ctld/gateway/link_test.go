package gateway

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"testing"
	"time"

	"google.golang.org/grpc"

	"muster/api/identity"
	"muster/api/pb"
	"muster/api/rpc"
)

// revokingController calls revoke in every RPC, and then fails it.
type revokingController struct {
	pb.UnimplementedControllerServer
	revoke func()
}

func (c revokingController) Call(*pb.CallRequest, grpc.ServerStreamingServer[pb.CallReply]) error {
	c.revoke()
	return errors.New("try again")
}

// muster join --renew revokes the certificate that a running gateway has loaded, and only a new process can read the next.
func TestRun_EndsWhenCertificateIsRejected(t *testing.T) {
	t.Run("on a new connection", func(t *testing.T) { runUntilRejected(t, true) })
	t.Run("on an open connection", func(t *testing.T) { runUntilRejected(t, false) })
}

func runUntilRejected(t *testing.T, isRevokedAtStart bool) {
	ca, err := identity.NewAuthority("test", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	controller, login := newIdentity(t, ca, identity.Controller), newIdentity(t, ca, identity.Login)
	revoke := func() {
		if err := controller.AddRevocations([]identity.Revocation{{Role: identity.Login, Name: login.Name, Through: time.Now().UnixMilli()}}); err != nil {
			t.Error(err)
		}
	}
	if isRevokedAtStart {
		revoke()
	}
	log := slog.New(slog.DiscardHandler)
	port, err := rpc.NewTransport(controller).Listen("127.0.0.1:0", log)
	if err != nil {
		t.Fatal(err)
	}
	defer port.Close()
	server := rpc.NewServer()
	defer server.Stop()
	pb.RegisterControllerServer(server, revokingController{revoke: revoke})
	go server.Serve(port.GRPC())
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	err = Run(ctx, Config{Identity: login, Controllers: []string{port.Addr().String()}, Listener: listener, Log: log})
	if !errors.Is(err, errRejected) {
		t.Errorf("Run = %v, want %v", err, errRejected)
	}
}
