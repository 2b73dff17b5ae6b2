package shepherd

import (
	"net"
	"sync"
	"time"

	"muster/internal/wire"
)

// peer is one end of a shepherd connection. Messages are queued and written in batches by one
// goroutine, so reaping processes never waits for a slow reader.
type peer struct {
	c    *net.UnixConn
	wake chan struct{}
	done chan struct{}

	mu         sync.Mutex
	out        []byte
	flushTimer *time.Timer // flushes lazily sent messages; nil if there are none
	closed     bool
}

// lazyFlushDelay is the longest that a message passed to sendLazily waits.
const lazyFlushDelay = 50 * time.Millisecond

// maxSpareBytes is the size of the largest write buffer that is kept for reuse.
const maxSpareBytes = 1 << 20

func newPeer(c *net.UnixConn) *peer {
	p := &peer{c: c, wake: make(chan struct{}, 1), done: make(chan struct{})}
	go p.writeLoop()
	return p
}

// send queues a message. The queue is bounded in practice, since each process on the node produces
// only a few messages.
func (p *peer) send(m wire.Message) {
	p.mu.Lock()
	p.out = wire.AppendFrame(p.out, m)
	p.mu.Unlock()
	p.flush()
}

// sendLazily queues a message that is not urgent, to go out with the next one so that the receiver
// wakes only once.
func (p *peer) sendLazily(m wire.Message) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.out = wire.AppendFrame(p.out, m)
	if p.flushTimer == nil {
		p.flushTimer = time.AfterFunc(lazyFlushDelay, p.flush)
	}
}

// flush wakes the writer goroutine.
func (p *peer) flush() {
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

// writeLoop writes queued messages until the connection is closed.
func (p *peer) writeLoop() {
	var spare []byte
	for {
		select {
		case <-p.wake:
		case <-p.done:
			return
		}
		p.mu.Lock()
		b := p.out
		p.out = spare[:0]
		if p.flushTimer != nil {
			p.flushTimer.Stop()
			p.flushTimer = nil
		}
		p.mu.Unlock()
		if _, err := p.c.Write(b); err != nil {
			p.close()
			return
		}
		spare = nil
		if cap(b) <= maxSpareBytes {
			spare = b
		}
	}
}

// close closes the connection. It is idempotent.
func (p *peer) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.closed {
		p.closed = true
		close(p.done)
		p.c.Close()
	}
}
