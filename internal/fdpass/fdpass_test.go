package fdpass

import (
	"errors"
	"net"
	"os"
	"syscall"
	"testing"
)

func TestReader_ConnectionReset(t *testing.T) {
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	local := os.NewFile(uintptr(fds[0]), "local")
	defer local.Close()
	conn, err := net.FileConn(local)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	// A peer that closes its socket with unread data resets the connection.
	if _, err := conn.Write([]byte("unread")); err != nil {
		t.Fatal(err)
	}
	syscall.Close(fds[1])

	n, err := NewReader(conn.(*net.UnixConn)).Read(make([]byte, 1))
	if n != 0 || !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("Read returned %d, %v; want 0, ECONNRESET", n, err)
	}
}
