package simnet

import (
	"bytes"
	"io"
	"net"
	"os"
	"syscall"
	"time"
)

// Linux's shortest and longest pause before a retransmission.
const (
	minRetransmit = 200 * time.Millisecond
	maxRetransmit = 2 * time.Minute
)

// conn is one end of a connection.
type conn struct {
	host *Host
	peer *conn

	unsent      []packet // in order; only the first is being transmitted
	isSending   bool     // a timer will transmit the first packet
	isForgotten bool

	received bytes.Buffer
	readErr  error // returned once received is empty
	isClosed bool
	deadline time.Time // of reads
	changed  chan struct{}
}

// packet is the data of one write, or the end of the stream if that is nil.
type packet struct {
	data    []byte
	arrival time.Time
}

func newConn(h *Host) *conn {
	c := &conn{host: h, changed: make(chan struct{}, 1)}
	h.conns[c] = true
	return c
}

func (c *conn) wake() {
	select {
	case c.changed <- struct{}{}:
	default:
	}
}

func (c *conn) Read(p []byte) (int, error) {
	for {
		n, deadline, err := c.tryRead(p)
		if n > 0 || err != nil || len(p) == 0 {
			return n, err
		}
		if deadline.IsZero() {
			<-c.changed
			continue
		}
		timer := time.NewTimer(time.Until(deadline))
		select {
		case <-c.changed:
		case <-timer.C:
		}
		timer.Stop()
	}
}

func (c *conn) tryRead(p []byte) (n int, deadline time.Time, err error) {
	c.host.network.mu.Lock()
	defer c.host.network.mu.Unlock()
	switch {
	case c.isClosed:
		err = net.ErrClosed
	case !c.deadline.IsZero() && !time.Now().Before(c.deadline):
		err = os.ErrDeadlineExceeded
	case c.received.Len() > 0:
		n, err = c.received.Read(p)
	default:
		err = c.readErr
	}
	return n, c.deadline, err
}

func (c *conn) Write(p []byte) (int, error) {
	c.host.network.mu.Lock()
	defer c.host.network.mu.Unlock()
	switch {
	case c.isClosed:
		return 0, net.ErrClosed
	case c.readErr == syscall.ECONNRESET:
		return 0, syscall.EPIPE
	case len(p) > 0:
		c.send(bytes.Clone(p))
	}
	return len(p), nil
}

func (c *conn) send(data []byte) {
	next := packet{data: data, arrival: time.Now()}
	if c.host != c.peer.host {
		next.arrival = next.arrival.Add(c.host.network.conditions.Delay)
	}
	c.unsent = append(c.unsent, next)
	if !c.isSending {
		c.transmit(minRetransmit)
	}
}

// transmit delivers the packets that are due. If the first is lost, it tries again after pause.
func (c *conn) transmit(pause time.Duration) {
	n := c.host.network
	later := func(delay, pause time.Duration) {
		c.isSending = true
		time.AfterFunc(delay, func() {
			n.mu.Lock()
			defer n.mu.Unlock()
			c.isSending = false
			c.transmit(pause)
		})
	}
	for ; len(c.unsent) > 0 && !c.host.isOff && !c.isForgotten; c.unsent = c.unsent[1:] {
		next, to := c.unsent[0], n.hosts[c.peer.host.ip]
		switch {
		case time.Now().Before(next.arrival):
			later(time.Until(next.arrival), pause)
			return
		case to.isOff || !n.conditions.Passes(c.host.name, to.name, len(next.data)):
			later(pause, min(2*pause, maxRetransmit))
			return
		case c.peer.isClosed && len(c.peer.unsent) == 0 || c.peer.host != to:
			c.readErr = syscall.ECONNRESET
			c.wake()
		case next.data == nil:
			c.peer.readErr = io.EOF
		default:
			c.peer.received.Write(next.data)
		}
		c.peer.wake()
		pause = minRetransmit
	}
	c.unsent = nil
}

func (c *conn) Close() error {
	c.host.network.mu.Lock()
	defer c.host.network.mu.Unlock()
	c.closeLocked()
	return nil
}

func (c *conn) closeLocked() {
	if c.isClosed {
		return
	}
	c.isClosed = true
	delete(c.host.conns, c)
	c.wake()
	c.send(nil)
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.host.network.mu.Lock()
	defer c.host.network.mu.Unlock()
	c.deadline = t
	c.wake()
	return nil
}

func (c *conn) SetDeadline(t time.Time) error    { return c.SetReadDeadline(t) }
func (c *conn) SetWriteDeadline(time.Time) error { return nil }
func (c *conn) LocalAddr() net.Addr              { return c.host.address() }
func (c *conn) RemoteAddr() net.Addr             { return c.peer.host.address() }
