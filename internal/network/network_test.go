package network

import (
	"context"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"
)

// unresponsiveAddress returns an address on which connecting hangs, because its accept queue is
// full.
func unresponsiveAddress(t *testing.T) string {
	l := tcpPort(t)
	raw, err := l.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	raw.Control(func(fd uintptr) { syscall.Listen(int(fd), 0) })
	conn, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return l.Addr().String()
}

func tcpPort(t *testing.T) *net.TCPListener {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

func TestDial_UsesFirstReachableAddress(t *testing.T) {
	const refusing = "127.0.0.1:1"
	best := tcpPort(t).Addr().String()
	worse := tcpPort(t).Addr().String()
	for _, list := range [][]string{{best, worse}, {refusing, unresponsiveAddress(t), best, worse}} {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		conn, err := System().Dial(ctx, strings.Join(list, ","))
		cancel()
		if err != nil || conn.RemoteAddr().String() != best {
			t.Fatalf("%v: want %s: %v", list, best, err)
		}
		conn.Close()
	}
	if _, err := System().Dial(t.Context(), refusing+",127.0.0.2:1"); err == nil || strings.Count(err.Error(), "refused") != 2 {
		t.Errorf("all addresses refuse: got %v, want both errors", err)
	}
}
