package rpc

import (
	"path/filepath"
	"testing"
	"time"

	"muster/api/identity"
	"muster/api/pb"
)

func TestDial_TakesOnlyItsOwnClockAsProofOfExpiry(t *testing.T) {
	a := newTestAuthority(t)
	l := serve(t, a)
	tests := []struct {
		name       string
		issuedAt   time.Time
		hostIsLate bool // the certificate has not expired by the host's clock
		isRejected bool
	}{
		{"expired by both clocks", time.Now().AddDate(-100, 0, 0), false, true},
		{"expired by the server's clock", time.Now().AddDate(-100, 0, 0), true, false},
		{"not yet valid", time.Now().AddDate(1, 0, 0), false, false},
	}
	for _, tt := range tests {
		dir := filepath.Join(t.TempDir(), "login")
		if err := a.Issue(dir, identity.Login, "login", tt.issuedAt); err != nil {
			t.Fatal(err)
		}
		id, err := identity.Load(dir)
		if err != nil {
			t.Fatal(err)
		}
		if tt.hostIsLate {
			id.Certificate().Leaf.NotAfter = time.Now().Add(time.Hour) // the server gets the signed bytes
		}
		conn, err := NewTransport(id).Dial(l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		_, err = pb.NewControllerClient(conn).Call(t.Context(), &pb.CallRequest{})
		if err == nil || IsCertificateRejected(err) != tt.isRejected {
			t.Errorf("%s: got %v, want an error; a rejection: %t", tt.name, err, tt.isRejected)
		}
		conn.Close()
	}
}
