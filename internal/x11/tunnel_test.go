package x11

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

func socketPair(t *testing.T) (a, b fileSocket) {
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_NONBLOCK|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Error(err)
	}
	a = fileSocket{os.NewFile(uintptr(fds[0]), "a")}
	b = fileSocket{os.NewFile(uintptr(fds[1]), "b")}
	a.SetDeadline(time.Now().Add(time.Minute))
	return a, b
}

// echoTunnel is a tunnel to a server that echoes its input. Every lossEvery'th frame is lost, unless
// that is 0.
type echoTunnel struct {
	clients, server *Tunnel
	frames          atomic.Int64
}

func newEchoTunnel(t *testing.T, lossEvery int64) *echoTunnel {
	e := &echoTunnel{}
	done := make(chan struct{})
	link := func(to **Tunnel) func([]byte) {
		queue := make(chan []byte, 4096)
		go func() {
			for {
				select {
				case f := <-queue:
					if err := (*to).Receive(f); err != nil {
						t.Error(err)
					}
				case <-done:
					return
				}
			}
		}()
		return func(f []byte) {
			if n := e.frames.Add(1); lossEvery > 0 && n%lossEvery == 0 {
				go e.server.Resync()
				return
			}
			queue <- f
		}
	}
	e.clients = NewTunnel(link(&e.clients), nil)
	e.server = NewTunnel(e.clients.send, func([]byte) (Socket, error) {
		a, b := socketPair(t)
		go func() {
			defer a.Close()
			io.Copy(struct{ io.Writer }{a}, struct{ io.Reader }{a})
		}()
		return b, nil
	})
	e.clients.send = link(&e.server)
	t.Cleanup(func() {
		e.clients.Close()
		e.server.Close()
		close(done)
	})
	return e
}

func (e *echoTunnel) connect(t *testing.T) fileSocket {
	a, b := socketPair(t)
	t.Cleanup(func() { a.Close() })
	if err := e.clients.Forward(b, []byte("l\x00\x0b\x00\x00\x00")); err != nil {
		t.Fatal(err)
	}
	return a
}

func (e *echoTunnel) checkEcho(t *testing.T) {
	t.Helper()
	data := make([]byte, 8*windowBytes)
	rand.NewChaCha8([32]byte{}).Read(data)
	c := e.connect(t)
	go func() {
		c.Write(data)
		c.CloseWrite()
	}()
	if got, err := io.ReadAll(c); err != nil || !bytes.Equal(got, data) {
		t.Fatalf("got %d bytes that differ from the %d sent, error %v", len(got), len(data), err)
	}
}

func TestTunnel_RecoversLostFrames(t *testing.T) {
	for _, lossEvery := range []int64{0, 37, 50} {
		e := newEchoTunnel(t, lossEvery)
		e.checkEcho(t)
		for _, end := range []*Tunnel{e.clients, e.server} {
			select {
			case <-end.Idle():
			case <-time.After(time.Minute):
				t.Fatalf("with every %dth frame lost, a finished connection stays open", lossEvery)
			}
		}
	}
}

func TestTunnel_StalledClientBlocksOnlyItself(t *testing.T) {
	e := newEchoTunnel(t, 0)
	stalled := e.connect(t)
	stalled.SetWriteDeadline(time.Now().Add(200 * time.Millisecond))
	if n, err := stalled.Write(make([]byte, 64*windowBytes)); err == nil {
		t.Errorf("the tunnel buffered all %d bytes of a client that does not read", n)
	}
	e.checkEcho(t)
}

func TestTunnel_LimitsConnections(t *testing.T) {
	e := newEchoTunnel(t, 0)
	for range MaxConns {
		e.connect(t)
	}
	if err := e.clients.Forward(nil, nil); !errors.Is(err, ErrTooManyConns) {
		t.Errorf("got %v, want %v", err, ErrTooManyConns)
	}
}
