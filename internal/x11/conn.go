package x11

import (
	"sync"

	"muster/internal/wire"
)

// conn is one connection of a Tunnel, whose mutex guards all fields. As in TCP, the end of a stream
// takes one position, so that it is acknowledged and resent like data.
type conn struct {
	tunnel     *Tunnel
	id         uint64
	changed    *sync.Cond
	setup      []byte // nil once the other end has the connection
	needsFrame bool   // send a frame even if there is no data
	closed     bool

	// The stream from the socket to the other end.
	unacked []byte // starts at position acked
	acked   uint64
	sent    uint64
	readEnd uint64 // position after the last byte, or after the end if readEOF is set
	readEOF bool

	// The stream from the other end to the socket.
	pending     []byte // received but not yet being written
	received    uint64
	receivedEOF bool
	written     uint64
	reported    uint64 // value of written in the last frame
}

// run opens the socket and relays its data until the connection is closed.
func (c *conn) run(open func() (Socket, error)) {
	socket, err := open()
	if err != nil {
		c.tunnel.mu.Lock()
		c.closeLocked()
		c.tunnel.mu.Unlock()
		c.tunnel.send(wire.Encode(nil, &frame{Conn: c.id, Reset: true}))
		return
	}
	defer socket.Close() // unblocks the other two goroutines
	go c.readLoop(socket)
	go c.writeLoop(socket)
	for f := c.nextFrame(); f != nil; f = c.nextFrame() {
		c.tunnel.send(f)
	}
}

// readLoop reads from the socket while the window has room.
func (c *conn) readLoop(socket Socket) {
	mu := &c.tunnel.mu
	buf := make([]byte, chunkBytes)
	mu.Lock()
	defer mu.Unlock()
	for !c.closed && !c.readEOF {
		if len(c.unacked)+len(buf) > windowBytes {
			c.changed.Wait()
			continue
		}
		mu.Unlock()
		n, err := socket.Read(buf)
		mu.Lock()
		c.unacked = append(c.unacked, buf[:n]...)
		c.readEnd += uint64(n)
		if err != nil {
			c.readEOF = true
			c.readEnd++
		}
		c.changed.Broadcast()
	}
}

// writeLoop writes the received data to the socket. Write errors are ignored: the peer is gone,
// which readLoop reports after the data that the peer sent before.
func (c *conn) writeLoop(socket Socket) {
	mu := &c.tunnel.mu
	mu.Lock()
	defer mu.Unlock()
	for !c.closed {
		if c.written == c.received {
			c.changed.Wait()
			continue
		}
		data, end, eof := c.pending, c.received, c.receivedEOF
		c.pending = nil
		mu.Unlock()
		socket.Write(data)
		if eof {
			socket.CloseWrite()
		}
		mu.Lock()
		c.written = end
		c.needsFrame = c.needsFrame || eof || c.written-c.reported >= windowBytes/4
		c.changed.Broadcast()
	}
}

// nextFrame blocks until there is a frame to send and returns it. It returns nil once the
// connection is closed, and closes it when both streams have been delivered to their end.
func (c *conn) nextFrame() []byte {
	c.tunnel.mu.Lock()
	defer c.tunnel.mu.Unlock()
	for !c.closed && !c.needsFrame && c.sent == c.readEnd {
		outDone := c.readEOF && c.acked == c.readEnd
		inDone := c.receivedEOF && c.reported == c.received
		if outDone && inDone {
			c.closeLocked()
			break
		}
		c.changed.Wait()
	}
	if c.closed {
		return nil
	}
	data := c.unacked[min(c.sent-c.acked, uint64(len(c.unacked))):]
	f := &frame{Conn: c.id, Setup: c.setup, Offset: c.sent, Data: data[:min(len(data), chunkBytes)], Ack: c.written}
	c.sent += uint64(len(f.Data))
	if c.readEOF && c.sent+1 == c.readEnd {
		f.EOF = true
		c.sent++
	}
	c.reported = c.written
	c.needsFrame = false
	return wire.Encode(nil, f)
}

// receiveLocked applies a frame. It closes the connection if the frame violates the protocol.
func (c *conn) receiveLocked(f *frame) {
	defer c.changed.Broadcast()
	if f.Reset || f.Ack > c.readEnd {
		c.closeLocked()
		return
	}
	c.setup = nil
	if f.Ack > c.acked {
		c.unacked = c.unacked[min(f.Ack-c.acked, uint64(len(c.unacked))):]
		c.acked = f.Ack
		c.sent = max(c.sent, c.acked)
	}
	followsGap := f.Offset > c.received // the sender starts over after Resync
	if followsGap || c.receivedEOF {
		return
	}
	data := f.Data[min(c.received-f.Offset, uint64(len(f.Data))):]
	if c.received-c.written+uint64(len(data)) > windowBytes {
		c.closeLocked()
		return
	}
	c.pending = append(c.pending, data...)
	c.received += uint64(len(data))
	if f.EOF {
		c.receivedEOF = true
		c.received++
	}
}

func (c *conn) closeLocked() {
	if c.closed {
		return
	}
	c.closed = true
	c.changed.Broadcast()
	delete(c.tunnel.conns, c.id)
	if len(c.tunnel.conns) == 0 {
		close(c.tunnel.idle)
	}
}
