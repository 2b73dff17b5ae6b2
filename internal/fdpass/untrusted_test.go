package fdpass

import (
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// lingeringSocket returns the only descriptor of a TCP socket whose peer does not take its data.
func lingeringSocket(t *testing.T) *os.File {
	peer, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	check(t, err)
	t.Cleanup(func() { peer.Close() })
	conn, err := net.DialTCP("tcp", nil, peer.Addr().(*net.TCPAddr))
	check(t, err)
	defer conn.Close()
	check(t, errors.Join(conn.SetLinger(3600), conn.SetWriteDeadline(time.Now().Add(100*time.Millisecond))))
	for err == nil {
		_, err = conn.Write(make([]byte, 1<<20))
	}
	f, err := conn.File()
	check(t, err)
	return f
}

func TestUntrusted_IsNotBlockedByLingeringSocket(t *testing.T) {
	operations := map[string]func(*net.UnixListener) error{
		"close listener": func(l *net.UnixListener) error { return CloseUntrusted(l) },
		"close": func(l *net.UnixListener) error {
			conn, err := l.AcceptUnix()
			return errors.Join(err, Untrusted{conn}.Close())
		},
		"read": func(l *net.UnixListener) error {
			conn, err := l.AcceptUnix()
			if err != nil {
				return err
			}
			defer conn.Close()
			text, err := io.ReadAll(Untrusted{conn})
			if string(text) != "x" {
				t.Errorf("read %q, want x", text)
			}
			return err
		},
	}
	for name, operation := range operations {
		address := &net.UnixAddr{Net: "unix", Name: filepath.Join(t.TempDir(), "s")}
		listener, err := net.ListenUnix("unix", address)
		check(t, err)
		defer listener.Close()
		attacker, err := net.DialUnix("unix", nil, address)
		check(t, err)
		f := lingeringSocket(t)
		check(t, errors.Join(Write(attacker, []byte("x"), f), f.Close(), attacker.Close()))
		done := make(chan error, 1)
		go func() { done <- operation(listener) }()
		select {
		case err := <-done:
			check(t, err)
		case <-time.After(10 * time.Second):
			t.Errorf("%s is blocked", name)
		}
	}
}
