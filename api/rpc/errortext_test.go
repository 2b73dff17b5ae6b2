package rpc

import (
	"net"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"muster/api/identity"
	"muster/api/pb"
)

func TestDial_ErrorsLackGRPCFraming(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "login")
	if err := newTestAuthority(t).Issue(dir, identity.Login, "login", time.Now()); err != nil {
		t.Fatal(err)
	}
	id, err := identity.Load(dir)
	if err != nil {
		t.Fatal(err)
	}
	const addr = "127.0.0.1:1"
	_, want := net.Dial("tcp", addr)
	if want == nil {
		t.Skipf("something listens on %s", addr)
	}
	conn, err := NewTransport(id).Dial(addr)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_, err = pb.NewControllerClient(conn).Call(t.Context(), &pb.CallRequest{})
	if status.Code(err) != codes.Unavailable || err.Error() != want.Error() {
		t.Errorf("got %v with the code %s, want %v", err, status.Code(err), want)
	}
}
