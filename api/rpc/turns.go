package rpc

import (
	"context"
	"errors"
	"net"
	"runtime"
	"time"

	"muster/api/identity"
)

// A handshake costs about a millisecond of CPU time. When thousands of nodes come back at
// once, as many handshakes would keep raft's own goroutines from the processors until
// the lead is lost, and each would take longer than its client waits, so none would end
// well. So few compute at a time, and who is likely to have given up is sent away.

// turnPatience is how long a connection may wait for its first turn. It is shorter than
// connectTime, after which the client has gone.
const turnPatience = 2 * time.Second

var errCrowded = errors.New("too many connect at once; the peer will try again")

// turns are the handshakes that may compute at a time.
type turns chan struct{}

// newTurns leaves processors to those who are connected.
func newTurns() turns { return make(turns, max(1, runtime.GOMAXPROCS(0)/2)) }

// guest is a connection in its handshake. It has its turn while it computes, and gives
// it away while it waits for the other end.
type guest struct {
	net.Conn
	self    *identity.Identity // who is visited
	turns   turns
	came    time.Time
	closed  func() // is told of Close; nil: nobody
	holding bool   // belongs to the goroutine that shakes hands
}

// enter waits for the first turn.
func (g *guest) enter(ctx context.Context) error {
	select {
	case g.turns <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	g.holding = true
	if time.Since(g.came) > turnPatience {
		return errCrowded
	}
	return nil
}

// leave ends the turn, if it has one. It is called when the handshake is over.
func (g *guest) leave() {
	if g.holding {
		g.holding = false
		<-g.turns
	}
}

// Read implements net.Conn.
func (g *guest) Read(b []byte) (int, error) {
	if !g.holding {
		return g.Conn.Read(b)
	}
	<-g.turns
	n, err := g.Conn.Read(b)
	g.turns <- struct{}{}
	return n, err
}

// Close implements net.Conn.
func (g *guest) Close() error {
	if g.closed != nil {
		g.closed()
	}
	return g.Conn.Close()
}
