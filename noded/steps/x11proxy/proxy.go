// Package x11proxy is the X11 display of a step's tasks on a node (srun --x11). It runs as the job's
// user in a process of its own, which outlives noded. It admits the clients that present the step's
// cookie and tunnels their connections through noded to srun.
package x11proxy

import (
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"fmt"
	"net"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"muster/internal/fdpass"
	"muster/internal/loopback"
	"muster/internal/wire"
	"muster/internal/x11"
)

// Command is the muster-shepherd subcommand that runs Main.
const Command = "x11"

// MaxMessageBytes bounds the size of an encoded Message.
const MaxMessageBytes = x11.MaxFrameBytes + 1024

// Message is a message between noded and the proxy. Exactly one field is set.
type Message struct {
	// Authority is the path of the authority file to create. It is noded's first message, which
	// carries the socket on which noded reconnects.
	Authority string `wire:"1"`
	Display   uint32 `wire:"2"` // response to Authority: the display number
	Error     string `wire:"3"` // response to Authority: why there is no display
	Frame     []byte `wire:"4"` // for x11.Tunnel.Receive at the other end
	End       bool   `wire:"5"` // the tasks have exited
}

const (
	// The range of display numbers. sshd starts at 10.
	firstDisplay = 100
	lastDisplay  = 4000

	cookieBytes = 16
	// maxUnverified is the number of clients that may be waiting to present a cookie.
	maxUnverified = 2 * x11.MaxConns
	// setupTimeout is how long a client may take to present a cookie.
	setupTimeout = 30 * time.Second
	// flushTimeout is how long the last requests of exited clients may take to reach the display.
	flushTimeout = time.Second
	// acceptRetryDelay is the pause after a failed accept, as when descriptors have run out.
	acceptRetryDelay = 100 * time.Millisecond
)

// proxy is the state of the process that runs Main.
type proxy struct {
	cookie []byte
	tunnel *x11.Tunnel
	ended  chan struct{} // closed when the tasks have exited

	daemonMu sync.Mutex // guards daemon and serializes writes to it
	daemon   *net.UnixConn

	unverifiedMu sync.Mutex
	unverified   []*net.TCPConn // oldest first
}

// Main serves the display until the tasks have exited. File descriptor 3 is connected to noded.
func Main() error {
	signal.Ignore() // signals are meant for the tasks, which may keep using the display
	f := os.NewFile(3, "daemon")
	c, err := net.FileConn(f)
	f.Close()
	daemon, ok := c.(*net.UnixConn)
	if err != nil || !ok {
		return errors.New("file descriptor 3 is not a Unix socket; this program must be started by the node daemon")
	}
	in := fdpass.NewReader(daemon)
	var first Message
	if err := wire.ReadFrame(in, &first, MaxMessageBytes); err != nil {
		return fmt.Errorf("read from node daemon: %w", err)
	}
	reconnect, err := in.Listener()
	if err != nil {
		return err
	}
	p := &proxy{cookie: make([]byte, cookieBytes), daemon: daemon, ended: make(chan struct{})}
	rand.Read(p.cookie) // never fails
	p.tunnel = x11.NewTunnel(func(frame []byte) { p.send(&Message{Frame: frame}) }, nil)
	if err := p.openDisplay(first.Authority); err != nil {
		p.send(&Message{Error: err.Error()})
		return err
	}
	failed := make(chan error, 1)
	go func() { failed <- p.serveDaemon(daemon, reconnect) }()
	select {
	case err := <-failed:
		return err
	case <-p.ended:
	}
	select {
	case <-p.tunnel.Idle():
	case <-time.After(flushTimeout):
	}
	return nil
}

// send sends a message to noded. While noded is down it is lost, and srun asks for it again.
func (p *proxy) send(m *Message) {
	p.daemonMu.Lock()
	defer p.daemonMu.Unlock()
	p.daemon.Write(wire.AppendFrame(nil, m))
}

// serveDaemon handles the messages of noded and of its successors.
func (p *proxy) serveDaemon(daemon *net.UnixConn, reconnect *net.UnixListener) error {
	end := sync.OnceFunc(func() { close(p.ended) })
	for {
		var m Message
		err := wire.ReadFrame(daemon, &m, MaxMessageBytes)
		switch {
		case err != nil:
			daemon.Close()
			if daemon, err = reconnect.AcceptUnix(); err != nil {
				return fmt.Errorf("wait for the node daemon to reconnect: %w", err)
			}
			p.daemonMu.Lock()
			p.daemon = daemon
			p.daemonMu.Unlock()
		case m.End:
			end()
		default:
			if err := p.tunnel.Receive(m.Frame); err != nil {
				return err
			}
		}
	}
}

// openDisplay takes the first free display number, writes its authority file, reports the number to
// noded and starts accepting clients.
func (p *proxy) openDisplay(authority string) error {
	for number := firstDisplay; number <= lastDisplay; number++ {
		// Clients try both loopback addresses, so another user who held either would receive the cookie.
		listeners, err := loopback.Listen(x11.BasePort + number)
		if errors.Is(err, syscall.EADDRINUSE) {
			continue
		}
		if err != nil {
			return err
		}
		host, err := os.Hostname()
		if err != nil {
			return fmt.Errorf("get host name: %w", err)
		}
		syscall.Umask(0o077) // the step's umask could make the file unreadable
		if err := os.WriteFile(authority, x11.Authority(host, strconv.Itoa(number), p.cookie), 0o600); err != nil {
			return err
		}
		p.send(&Message{Display: uint32(number)})
		for _, l := range listeners {
			go p.acceptLoop(l)
		}
		return nil
	}
	return fmt.Errorf("the ports of all displays from %d to %d are in use", firstDisplay, lastDisplay)
}

// acceptLoop accepts clients until the process exits. If too many have not presented a cookie, it
// drops the oldest, so that idle connections of other users cannot lock the tasks out.
func (p *proxy) acceptLoop(l *net.TCPListener) {
	for {
		client, err := l.AcceptTCP()
		if err != nil {
			time.Sleep(acceptRetryDelay)
			continue
		}
		p.unverifiedMu.Lock()
		if len(p.unverified) == maxUnverified {
			p.unverified[0].SetDeadline(time.Now())
			p.unverified = p.unverified[1:]
		}
		client.SetDeadline(time.Now().Add(setupTimeout))
		p.unverified = append(p.unverified, client)
		p.unverifiedMu.Unlock()
		go p.admit(client)
	}
}

// admit forwards a client that has the cookie and refuses any other.
func (p *proxy) admit(client *net.TCPConn) {
	setup, err := x11.ReadSetup(client, func(given []byte) bool { return subtle.ConstantTimeCompare(given, p.cookie) == 1 })
	p.unverifiedMu.Lock()
	p.unverified = slices.DeleteFunc(p.unverified, func(c *net.TCPConn) bool { return c == client })
	p.unverifiedMu.Unlock()
	if err == nil {
		client.SetDeadline(time.Time{})
		err = p.tunnel.Forward(client, setup)
	}
	if err == nil {
		return
	}
	if setup != nil {
		client.Write(x11.SetupFailure(setup, "srun --x11: "+err.Error()+"\n"))
	}
	client.Close()
}
