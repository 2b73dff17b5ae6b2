package rpc

import (
	"crypto/tls"
	"io"
	"net"
	"syscall"
	"testing"

	"muster/api/identity"
)

func TestListener_IdleConnectionsDoNotBlockOthers(t *testing.T) {
	var files syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files) != nil || files.Cur < 3*maxHandshakes {
		t.Skipf("needs %d descriptors", 3*maxHandshakes)
	}
	a := newTestAuthority(t)
	l := serve(t, a)
	for range maxHandshakes + 100 {
		conn, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
	}
	conn, err := NewTransport(issue(t, a, identity.Controller, "c2")).DialRaft(l.Addr().String(), handshakeTimeout/2)
	if err != nil {
		t.Fatalf("another controller: %v", err)
	}
	conn.Close()
}

func TestListener_LimitsConnectionsPerHost(t *testing.T) {
	a := newTestAuthority(t)
	l := serve(t, a)
	n1 := issue(t, a, identity.Compute, "n1")
	dial := func(id *identity.Identity) (*tls.Conn, error) {
		conn, err := tls.Dial("tcp", l.Addr().String(), id.ClientConfig([]string{protoGRPC}, identity.Controller))
		if err == nil {
			t.Cleanup(func() { conn.Close() })
			_, err = conn.Read(make([]byte, 1)) // the server sends first
		}
		return conn, err
	}
	var last *tls.Conn
	var err error
	for range maxHostConnections {
		if last, err = dial(n1); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := dial(n1); err == nil {
		t.Error("connection beyond the limit was accepted")
	}
	if _, err := dial(issue(t, a, identity.Compute, "n2")); err != nil {
		t.Errorf("another host: %v", err)
	}
	last.CloseWrite()
	io.Copy(io.Discard, last.NetConn()) // wait for the server to close it
	if _, err := dial(n1); err != nil {
		t.Errorf("after one was closed: %v", err)
	}
}
