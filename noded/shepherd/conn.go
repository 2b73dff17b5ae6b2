package shepherd

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"muster/internal/wire"
)

// Conn is one end of a shepherd connection. Messages are queued and written in batches by one
// goroutine, so reaping processes never waits for a slow reader.
type Conn struct {
	socket *net.UnixConn
	in     *bufio.Reader
	steps  stepDataTable
	wake   chan struct{}
	done   chan struct{}

	mu         sync.Mutex
	out        []byte
	flushTimer *time.Timer // flushes lazily sent messages; nil if there are none
	closed     bool
}

// lazyFlushDelay is the longest that a message passed to sendLazily waits.
const lazyFlushDelay = 50 * time.Millisecond

// maxSpareBytes is the size of the largest write buffer that is kept for reuse.
const maxSpareBytes = 1 << 20

// NewConn takes over a socket. It fails, and closes the socket, unless the peer runs as the same user as this process.
func NewConn(socket *net.UnixConn) (*Conn, error) {
	if err := checkPeer(socket); err != nil {
		socket.Close()
		return nil, err
	}
	c := &Conn{
		socket: socket, in: bufio.NewReaderSize(socket, 64<<10), steps: stepDataTable{},
		wake: make(chan struct{}, 1), done: make(chan struct{}),
	}
	go c.writeLoop()
	return c, nil
}

// ReadRequest blocks until noded's next request arrives, and completes its Spec with the step's data. It must be
// called from one goroutine.
func (c *Conn) ReadRequest() (*Request, error) {
	req := new(Request)
	if err := readFrame(c.in, req); err != nil {
		return nil, err
	}
	c.steps.resolve(req)
	return req, nil
}

// Send queues a message. The queue is bounded in practice, since each process on the node produces
// only a few messages.
func (c *Conn) Send(m wire.Message) {
	c.mu.Lock()
	c.out = wire.AppendFrame(c.out, m)
	c.mu.Unlock()
	c.flush()
}

// sendLazily queues a message that is not urgent, to go out with the next one so that the receiver
// wakes only once.
func (c *Conn) sendLazily(m wire.Message) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.out = wire.AppendFrame(c.out, m)
	if c.flushTimer == nil {
		c.flushTimer = time.AfterFunc(lazyFlushDelay, c.flush)
	}
}

// flush wakes the writer goroutine.
func (c *Conn) flush() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// writeLoop writes queued messages until the connection is closed.
func (c *Conn) writeLoop() {
	var spare []byte
	for {
		select {
		case <-c.wake:
		case <-c.done:
			return
		}
		c.mu.Lock()
		b := c.out
		c.out = spare[:0]
		if c.flushTimer != nil {
			c.flushTimer.Stop()
			c.flushTimer = nil
		}
		c.mu.Unlock()
		if _, err := c.socket.Write(b); err != nil {
			c.Close()
			return
		}
		spare = nil
		if cap(b) <= maxSpareBytes {
			spare = b
		}
	}
}

// Close closes the connection. It is idempotent.
func (c *Conn) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.closed {
		c.closed = true
		close(c.done)
		c.socket.Close()
	}
}

// checkPeer returns an error unless the peer runs as the same user as this process.
func checkPeer(c *net.UnixConn) error {
	raw, err := c.SyscallConn()
	if err != nil {
		return err
	}
	var cred *unix.Ucred
	var credErr error
	if err := raw.Control(func(fd uintptr) {
		cred, credErr = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
	}); err != nil {
		return err
	}
	if credErr != nil {
		return fmt.Errorf("get peer credentials: %w", credErr)
	}
	if int(cred.Uid) != os.Geteuid() {
		return fmt.Errorf("process %d of uid %d is not the node daemon", cred.Pid, cred.Uid)
	}
	return nil
}

// maxFrame bounds the size of a message. An environment and argument list cannot exceed what exec
// accepts, a few MiB.
const maxFrame = 16 << 20

// readFrame reads one message into m, which must be a zero value (see wire.ReadFrame).
func readFrame(r *bufio.Reader, m wire.Message) error { return wire.ReadFrame(r, m, maxFrame) }
