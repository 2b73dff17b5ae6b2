package gateway

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"testing"
	"time"

	"muster/api/identity"
	"muster/api/rpc"
)

// muster join --renew revokes the certificate that a running gateway has loaded, and only a new process can read the next.
func TestRun_EndsWhenCertificateIsRejected(t *testing.T) {
	ca, err := identity.NewAuthority("test", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	controller, login := newIdentity(t, ca, identity.Controller), newIdentity(t, ca, identity.Login)
	if err := controller.AddRevocations([]identity.Revocation{{Role: identity.Login, Name: login.Name, Through: time.Now().UnixMilli()}}); err != nil {
		t.Fatal(err)
	}
	log := slog.New(slog.DiscardHandler)
	server, err := rpc.NewTransport(controller).Listen("127.0.0.1:0", log)
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	err = Run(ctx, Config{Identity: login, Controllers: []string{server.Addr().String()}, Listener: listener, Log: log})
	if !errors.Is(err, errRejected) {
		t.Errorf("Run = %v, want %v", err, errRejected)
	}
}
