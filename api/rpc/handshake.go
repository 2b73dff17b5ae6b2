package rpc

import (
	"context"
	"errors"
	"net"
	"runtime"
	"time"

	"muster/api/identity"
)

// A TLS handshake costs about a millisecond of CPU time. If thousands of nodes reconnect at once,
// their handshakes would starve Raft's goroutines until leadership is lost, and each would outlast
// its client's timeout, so none would succeed. Therefore only a few handshakes compute at a time,
// and clients that have probably given up are rejected.

// handshakeQueueTimeout is how long a connection may wait for its first handshake slot. It is
// shorter than connectTimeout, after which the client has given up.
const handshakeQueueTimeout = 2 * time.Second

var errOverloaded = errors.New("too many concurrent handshakes; the peer will retry")

// handshakeSlots is a semaphore that limits how many handshakes use the CPU at once.
type handshakeSlots chan struct{}

// newHandshakeSlots leaves half of the CPUs to established connections.
func newHandshakeSlots() handshakeSlots { return make(handshakeSlots, max(1, runtime.GOMAXPROCS(0)/2)) }

// inboundConn is an accepted connection. During its handshake it holds a slot while it computes
// and releases the slot while it waits for the client.
type inboundConn struct {
	net.Conn
	self       *identity.Identity // the server's identity
	slots      handshakeSlots
	acceptedAt time.Time
	onClose    func() // called by Close; may be nil
	hasSlot    bool   // accessed only by the handshake goroutine
}

// acquireSlot waits for the connection's first handshake slot. It returns errOverloaded if that
// took longer than handshakeQueueTimeout.
func (c *inboundConn) acquireSlot(ctx context.Context) error {
	select {
	case c.slots <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	c.hasSlot = true
	if time.Since(c.acceptedAt) > handshakeQueueTimeout {
		return errOverloaded
	}
	return nil
}

// releaseSlot releases the slot, if one is held. Call it when the handshake is over.
func (c *inboundConn) releaseSlot() {
	if c.hasSlot {
		c.hasSlot = false
		<-c.slots
	}
}

// Read implements net.Conn.
func (c *inboundConn) Read(b []byte) (int, error) {
	if !c.hasSlot {
		return c.Conn.Read(b)
	}
	<-c.slots
	n, err := c.Conn.Read(b)
	c.slots <- struct{}{}
	return n, err
}

// Close implements net.Conn.
func (c *inboundConn) Close() error {
	if c.onClose != nil {
		c.onClose()
	}
	return c.Conn.Close()
}
