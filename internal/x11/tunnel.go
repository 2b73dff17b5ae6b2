// Package x11 forwards X11 connections from a compute node to the display of srun. A Tunnel
// multiplexes the connections over a step's message stream, and a Display connects them to the X
// server with the user's cookie.
//
// The package does not import net, which would slow down the startup of every command.
package x11

import (
	"errors"
	"fmt"
	"io"
	"sync"

	"muster/internal/wire"
)

// Limits of a tunnel.
const (
	// MaxConns is the number of X clients that may be connected through one tunnel.
	MaxConns = 128
	// MaxFrameBytes bounds the size of an encoded frame.
	MaxFrameBytes = chunkBytes + 1024

	// windowBytes is how much data of one connection may be unacknowledged in each direction.
	windowBytes = 256 << 10
	chunkBytes  = 32 << 10
)

// ErrTooManyConns is returned by Tunnel.Forward if MaxConns clients are connected.
var ErrTooManyConns = errors.New("too many X11 connections")

// frame is a message between the ends of a tunnel. Receiving a frame twice has no effect.
type frame struct {
	Conn   uint64 `wire:"1"`
	Setup  []byte `wire:"2"` // opens the connection; see ReadSetup. Repeated until the other end responds.
	Offset uint64 `wire:"3"` // stream position of Data
	Data   []byte `wire:"4"`
	EOF    bool   `wire:"5"` // the stream ends after Data; this takes one position
	Ack    uint64 `wire:"6"` // position up to which the opposite stream has been delivered
	Reset  bool   `wire:"7"` // the sender does not have the connection
	Resend bool   `wire:"8"` // frames of any connection may have been lost
}

// Socket is a connection to an X client or server.
type Socket interface {
	io.ReadWriteCloser
	// CloseWrite shuts down the writing side.
	CloseWrite() error
}

// Tunnel is one end of a set of connections that share an ordered message stream. Each connection
// has its own flow control, so one that stalls delays nothing else. The stream may lose frames if
// Resync is called afterward. A Tunnel is safe for concurrent use.
type Tunnel struct {
	send func(frame []byte)
	dial func(setup []byte) (Socket, error)

	mu     sync.Mutex // guards the fields below and those of all conns
	conns  map[uint64]*conn
	lastID uint64
	idle   chan struct{} // closed when conns becomes empty
}

// NewTunnel returns one end of a tunnel. send passes a frame to Receive at the other end; it may
// block and is called concurrently. dial connects to the X server. It is nil at the clients' end.
func NewTunnel(send func(frame []byte), dial func(setup []byte) (Socket, error)) *Tunnel {
	t := &Tunnel{send: send, dial: dial, conns: map[uint64]*conn{}, idle: make(chan struct{})}
	close(t.idle)
	return t
}

// Forward connects a client, whose setup request has been read, to the X server at the other end.
// Unless it fails, the tunnel closes the socket.
func (t *Tunnel) Forward(client Socket, setup []byte) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.conns) >= MaxConns {
		return ErrTooManyConns
	}
	t.lastID++
	c := t.addLocked(t.lastID)
	c.setup = setup
	c.needsFrame = true
	go c.run(func() (Socket, error) { return client, nil })
	return nil
}

func (t *Tunnel) addLocked(id uint64) *conn {
	if len(t.conns) == 0 {
		t.idle = make(chan struct{})
	}
	c := &conn{tunnel: t, id: id, changed: sync.NewCond(&t.mu)}
	t.conns[id] = c
	return c
}

// Receive handles a frame from the other end. It never waits for a socket.
func (t *Tunnel) Receive(encoded []byte) error {
	var f frame
	if err := wire.DecodeUntrusted(encoded, &f); err != nil {
		return fmt.Errorf("decode X11 frame: %w", err)
	}
	if f.Resend {
		t.rewind()
		return nil
	}
	if !t.deliver(&f) && !f.Reset {
		t.send(wire.Encode(nil, &frame{Conn: f.Conn, Reset: true}))
	}
	return nil
}

// deliver passes a frame to its connection, which it opens if necessary. It reports whether the
// connection exists afterward.
func (t *Tunnel) deliver(f *frame) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.conns[f.Conn]
	// The clients' end enforces MaxConns. This end may be slower to drop finished connections.
	mayOpen := t.dial != nil && len(t.conns) < 2*MaxConns
	if c == nil && mayOpen && len(f.Setup) > 0 {
		c = t.addLocked(f.Conn)
		setup := append([]byte(nil), f.Setup...)
		go c.run(func() (Socket, error) { return t.dial(setup) })
	}
	if c == nil {
		return false
	}
	c.receiveLocked(f)
	return !c.closed
}

// Resync makes both ends send again whatever the other has not acknowledged.
func (t *Tunnel) Resync() {
	t.send(wire.Encode(nil, &frame{Resend: true}))
	t.rewind()
}

func (t *Tunnel) rewind() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range t.conns {
		c.sent = c.acked
		c.needsFrame = true
		c.changed.Broadcast()
	}
}

// Idle returns a channel that is closed once the tunnel has no connections.
func (t *Tunnel) Idle() <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.idle
}

// Close closes all connections.
func (t *Tunnel) Close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range t.conns {
		c.closeLocked()
	}
}
