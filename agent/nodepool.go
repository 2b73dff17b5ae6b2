package agent

import (
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
)

// Up to maxIdleNodeConns unused node connections are kept for nodeIdleTimeout. One srun often
// follows another in a job, and connecting costs more than the rest of a short step or the restart of a wide one.
const (
	nodeIdleTimeout  = 30 * time.Second
	maxIdleNodeConns = 4096
)

// nodePool pools the connections to the nodes whose steps this agent relays. It is safe for
// concurrent use.
type nodePool struct {
	dial func(nodeAddr) (*grpc.ClientConn, error)

	mu    sync.Mutex
	conns map[nodeAddr]*nodeConn
	idle  int
}

// nodeAddr is a node's name and network address.
type nodeAddr struct{ node, addr string }

// nodeConn is a reference-counted connection shared by all steps on one node.
type nodeConn struct {
	conn      *grpc.ClientConn
	refs      int
	idleTimer *time.Timer // closes the connection when idle; nil while it is in use
}

func newNodePool(dial func(nodeAddr) (*grpc.ClientConn, error)) *nodePool {
	return &nodePool{dial: dial, conns: map[nodeAddr]*nodeConn{}}
}

// get returns a connection to a node and a function that releases it.
func (p *nodePool) get(addr nodeAddr) (*grpc.ClientConn, func(), error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c := p.conns[addr]
	if c != nil && c.refs == 0 && c.conn.GetState() != connectivity.Ready {
		// The connection broke while idle and may be in reconnect backoff. A new one connects at
		// once.
		p.dropLocked(addr, c)
		c = nil
	}
	if c == nil {
		conn, err := p.dial(addr)
		if err != nil {
			return nil, nil, err
		}
		c = &nodeConn{conn: conn}
		p.conns[addr] = c
	}
	c.refs++
	if c.idleTimer != nil {
		c.idleTimer.Stop()
		c.idleTimer = nil
		p.idle--
	}
	return c.conn, func() { p.put(addr, c) }, nil
}

// put releases a connection.
func (p *nodePool) put(addr nodeAddr, c *nodeConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c.refs--
	if c.refs > 0 {
		return
	}
	if p.conns[addr] != c || p.idle >= maxIdleNodeConns {
		p.dropLocked(addr, c)
		return
	}
	p.idle++
	c.idleTimer = time.AfterFunc(nodeIdleTimeout, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if c.refs == 0 && p.conns[addr] == c {
			p.dropLocked(addr, c)
		}
	})
}

// dropLocked closes an unused connection. The caller must hold the pool's mutex.
func (p *nodePool) dropLocked(addr nodeAddr, c *nodeConn) {
	if c.idleTimer != nil {
		c.idleTimer.Stop()
		c.idleTimer = nil
		p.idle--
	}
	if p.conns[addr] == c {
		delete(p.conns, addr)
	}
	c.conn.Close()
}

// close closes the idle connections. Those in use are closed when they are released.
func (p *nodePool) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for addr, c := range p.conns {
		if c.refs == 0 {
			p.dropLocked(addr, c)
		}
	}
	p.conns = map[nodeAddr]*nodeConn{}
}
