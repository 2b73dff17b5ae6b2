// Package resend delivers messages across restarts of noded. Unanswered requests are resent after
// a reconnect, and incoming duplicates are dropped by sequence number.
package resend

import (
	"io"
	"sync"
)

// Conn is a helper process's logical connection to noded. The zero value is disconnected. It is
// safe for concurrent use.
type Conn struct {
	mu      sync.Mutex
	daemon  io.Writer
	pending []request // unanswered requests, oldest first
	lastSeq uint64    // sequence number of the last accepted message
}

type request struct {
	name string
	text []byte
}

// Send sends a request, and resends it after every reconnect until a message with the same name is
// accepted. A request named "" is resent forever. encode receives the sequence number to
// acknowledge.
func (c *Conn) Send(name string, encode func(seq uint64) []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	req := request{name, encode(c.lastSeq)}
	c.pending = append(c.pending, req)
	c.write(req.text)
}

// Acknowledge sends an acknowledgment, which is not resent. encode receives the sequence number to
// acknowledge.
func (c *Conn) Acknowledge(encode func(seq uint64) []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.write(encode(c.lastSeq))
}

// write ignores errors, because the reader detects a lost connection.
func (c *Conn) write(text []byte) {
	if c.daemon != nil {
		c.daemon.Write(text)
	}
}

// Reconnect switches to a new connection and resends the unanswered requests.
func (c *Conn) Reconnect(daemon io.Writer) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.daemon = daemon
	for _, s := range c.pending {
		c.write(s.text)
	}
}

// Accept reports whether to process an incoming message, which it does only for the next sequence
// number. Earlier numbers are duplicates, and later ones will be resent after the lost ones.
// Number 0 is unsequenced and always accepted. A non-empty name answers the request with that
// name. The caller must then call Acknowledge, even for a duplicate: the first acknowledgment may have been lost.
func (c *Conn) Accept(number uint64, name string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if number != 0 && number != c.lastSeq+1 {
		return false
	}
	c.lastSeq = max(c.lastSeq, number)
	for i, s := range c.pending {
		if name != "" && s.name == name {
			c.pending = append(c.pending[:i:i], c.pending[i+1:]...)
			break
		}
	}
	return true
}
