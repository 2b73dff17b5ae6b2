package laptop

import (
	"crypto/ed25519"
	"io"
	"net"
	"sync/atomic"
	"time"

	"golang.org/x/crypto/ssh"
)

// PingInterval is how often each side shows that it is there.
const PingInterval = 5 * time.Second

// PingRequest is the global request for that.
const PingRequest = "ping@muster"

// Watched is a reader that notices silence. Any byte counts, because a ping may wait behind a large file.
type Watched struct {
	io.Reader
	heardAt atomic.Int64
}

// Read implements io.Reader.
func (w *Watched) Read(p []byte) (int, error) {
	n, err := w.Reader.Read(p)
	w.heardAt.Store(time.Now().UnixNano())
	return n, err
}

// Silence returns the time since the last read by the wall clock, which also runs while a laptop sleeps.
func (w *Watched) Silence() time.Duration { return time.Since(time.Unix(0, w.heardAt.Load())) }

// KeepAlive pings conn, and returns when it has ended or w has been silent for limit. It counts ticks, so that neither
// sleep nor a step of the clock ends a connection that still works.
func (w *Watched) KeepAlive(conn ssh.Conn, limit time.Duration) {
	ended := make(chan struct{})
	go func() {
		conn.Wait()
		close(ended)
	}()
	go func() {
		for {
			select {
			case <-ended:
				return
			case <-time.After(PingInterval):
				conn.SendRequest(PingRequest, false, nil) // Wait reports a failure
			}
		}
	}()
	heardAt := w.heardAt.Load()
	for silence := time.Duration(0); silence < limit; silence += time.Second {
		select {
		case <-ended:
			return
		case <-time.After(time.Second):
		}
		if latest := w.heardAt.Load(); latest != heardAt {
			heardAt = latest
			silence = -time.Second
		}
	}
}

// Accept is the server's side of the handshake on a connection that is already private and authenticated.
func Accept(conn net.Conn) (*ssh.ServerConn, <-chan ssh.NewChannel, error) {
	_, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		return nil, nil, err
	}
	key, err := ssh.NewSignerFromKey(private)
	if err != nil {
		return nil, nil, err
	}
	config := &ssh.ServerConfig{NoClientAuth: true}
	config.AddHostKey(key)
	server, channels, requests, err := ssh.NewServerConn(conn, config)
	if err == nil {
		go ssh.DiscardRequests(requests)
	}
	return server, channels, err
}

// Connect is the other side of Accept. The client refuses all channels and requests of the server.
func Connect(conn net.Conn) (*ssh.Client, error) {
	client, channels, requests, err := ssh.NewClientConn(conn, "", &ssh.ClientConfig{HostKeyCallback: ssh.InsecureIgnoreHostKey()})
	if err != nil {
		return nil, err
	}
	return ssh.NewClient(client, channels, requests), nil
}
