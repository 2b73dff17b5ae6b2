package httpserver

import (
	"crypto/tls"
	"net"
	"sync"
	"sync/atomic"

	"muster/internal/budget"
)

// conn is the plain text of a connection. It charges for the HTTP/2 frames that it reads, because the server
// spends memory on some of them without calling a handler: it answers a malformed request from a goroutine
// of its own, and queues a response to each control frame. A client that reads nothing keeps both alive.
type conn struct {
	net.Conn
	charges *budget.Conn
	tls     *tls.ConnectionState // nil for plain HTTP
	scanner frameScanner
	isHTTP2 atomic.Bool

	isOnPrivilegedPort bool

	mu        sync.Mutex
	isWriting bool
	backlog   int64 // charged for the frames that have arrived during the current write
}

// Read implements net.Conn. The handler of each HTTP/2 request releases its requestCost.
func (c *conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	frames, requests := c.scanner.scan(p[:n])
	if frames == 0 {
		return n, err
	}
	c.isHTTP2.Store(true)
	cost := int64(requests) * requestCost
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.isWriting {
		c.backlog += int64(frames) * frameCost
		cost += int64(frames) * frameCost
	}
	c.charges.Charge(cost)
	return n, err
}

// Write implements net.Conn.
func (c *conn) Write(p []byte) (int, error) {
	c.setWriting(true)
	defer c.setWriting(false)
	return c.Conn.Write(p)
}

func (c *conn) setWriting(isWriting bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isWriting = isWriting
	if c.backlog > 0 {
		c.charges.Charge(-c.backlog)
		c.backlog = 0
	}
}

// CloseWrite lets the server send an error response before it closes a connection with unread input.
func (c *conn) CloseWrite() error {
	if half, ok := c.charges.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return nil
}

// The framing of HTTP/2 (RFC 9113, sections 3.4 and 4.1).
const (
	clientPreface   = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
	frameHeaderSize = 9
	headersFrame    = 0x1
)

// frameScanner counts the frames in a client's input. It finds none unless the input is HTTP/2.
type frameScanner struct {
	isHTTP1 bool
	preface int // bytes of clientPreface that have arrived
	header  [frameHeaderSize]byte
	filled  int // bytes of header that have arrived
	payload int // bytes left until the next header
}

// scan returns how many frame headers end in the next part of the input, and how many of them open a request.
func (s *frameScanner) scan(input []byte) (frames, requests int) {
	for len(input) > 0 && !s.isHTTP1 {
		var n int
		switch {
		case s.preface < len(clientPreface):
			n = min(len(input), len(clientPreface)-s.preface)
			s.isHTTP1 = string(input[:n]) != clientPreface[s.preface:s.preface+n]
			s.preface += n
		case s.payload > 0:
			n = min(len(input), s.payload)
			s.payload -= n
		default:
			n = copy(s.header[s.filled:], input)
			s.filled += n
		}
		input = input[n:]
		if s.filled == frameHeaderSize {
			s.filled = 0
			s.payload = int(s.header[0])<<16 | int(s.header[1])<<8 | int(s.header[2])
			frames++
			if s.header[3] == headersFrame {
				requests++
			}
		}
	}
	return frames, requests
}
