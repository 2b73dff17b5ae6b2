package noded

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"muster/api/pb"
	"muster/api/rpc"
)

// link maintains one stream to any one of the controllers. Messages sent while it is disconnected
// are dropped; anything that must not be lost is in the journal.
type link struct {
	n *Node

	mu     sync.Mutex
	addrs  []string
	out    *sendQueue          // send queue of the current stream; nil if disconnected
	conn   pb.ControllerClient // client of the current stream
	up     chan struct{}       // closed once a stream is open
	cancel func(error)         // cancels the current stream

	opened uint64 // number of streams opened so far; owned by the event loop
}

func newLink(n *Node) *link {
	return &link{n: n, addrs: slices.Clone(n.cfg.Controllers), up: make(chan struct{}), cancel: func(error) {}}
}

// sendQueue holds the messages waiting to be sent on a stream.
type sendQueue struct {
	mu   sync.Mutex
	list []*pb.FromNode
	wake chan struct{}
}

func (q *sendQueue) add(m ...*pb.FromNode) {
	q.mu.Lock()
	q.list = append(q.list, m...)
	q.mu.Unlock()
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

func (q *sendQueue) take() []*pb.FromNode {
	q.mu.Lock()
	defer q.mu.Unlock()
	list := q.list
	q.list = nil
	return list
}

// send queues a message, or drops it if there is no stream.
func (l *link) send(m *pb.FromNode) {
	l.mu.Lock()
	q := l.out
	l.mu.Unlock()
	if q != nil {
		q.add(m)
	}
}

// reconnect closes the current stream, so that the node registers again with a fresh hello.
func (l *link) reconnect() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cancel(errors.New("reconnecting to report a change in node status"))
}

// waitForClient blocks until a stream is open and returns its controller client.
func (l *link) waitForClient(ctx context.Context) (pb.ControllerClient, error) {
	for {
		l.mu.Lock()
		c, up := l.conn, l.up
		l.mu.Unlock()
		if c != nil {
			return c, nil
		}
		select {
		case <-up:
		case <-ctx.Done():
			return nil, fmt.Errorf("no controller is reachable: %w", ctx.Err())
		}
	}
}

// setAddrs replaces the controller addresses with a list received from a controller. An empty list
// is ignored.
func (l *link) setAddrs(addrs []string) {
	if len(addrs) == 0 {
		return
	}
	l.mu.Lock()
	changed := !slices.Equal(l.addrs, addrs)
	l.addrs = slices.Clone(addrs)
	l.mu.Unlock()
	if changed && l.n.cfg.OnControllers != nil {
		l.n.cfg.OnControllers(addrs)
	}
}

// Backoff between rounds of connection attempts.
const (
	minReconnectBackoff = 50 * time.Millisecond
	maxReconnectBackoff = 2 * time.Second
	maxRefusedBackoff   = 30 * time.Second // while the cluster refuses the node
)

// refusedError is the leader's reason for not registering the node.
type refusedError string

func (e refusedError) Error() string { return string(e) }

// refusalReason returns why the cluster refuses this node, or "" if a stream failed for another reason.
func refusalReason(err error) string {
	if refused, ok := errors.AsType[refusedError](err); ok {
		return string(refused)
	}
	if rpc.IsCertificateRejected(err) {
		return "the controller rejects the node's certificate: the node was deleted or replaced, the certificate was revoked, or a clock is wrong; " +
			"to add the node again, run `muster join --renew` with a new token"
	}
	return ""
}

// run keeps a stream open until ctx is canceled. It tries the controllers in turn and backs off
// after each round in which none responded.
func (l *link) run(ctx context.Context) {
	backoff := minReconnectBackoff
	next := rand.N(1 << 16) // spread the nodes over the controllers
	loggedRefusal := ""
	for tried := 1; ctx.Err() == nil; tried++ {
		l.mu.Lock()
		addr := l.addrs[next%len(l.addrs)]
		numAddrs := len(l.addrs)
		l.mu.Unlock()
		next++
		responded, err := l.runStream(ctx, addr)
		if ctx.Err() != nil {
			return
		}
		maxBackoff := maxReconnectBackoff
		if refusal := refusalReason(err); refusal == "" {
			l.n.log.Info("controller stream closed", "controller", addr, "err", err)
		} else {
			maxBackoff = maxRefusedBackoff
			responded = false
			if refusal != loggedRefusal {
				l.n.log.Error("the cluster refuses this node", "controller", addr, "reason", refusal)
			}
			loggedRefusal = refusal
		}
		if responded {
			tried = 0
			loggedRefusal = ""
			backoff = minReconnectBackoff
		}
		if tried < numAddrs && !responded {
			continue
		}
		tried = 0
		select {
		case <-ctx.Done():
			return
		case <-time.After(backoff/2 + rand.N(backoff)):
		}
		backoff = min(2*backoff, maxBackoff)
	}
}

// firstResponseTimeout is how long a controller may take to send its first message.
const firstResponseTimeout = 5 * time.Second

// runStream runs one stream until it fails. responded reports whether the controller sent any
// message.
func (l *link) runStream(ctx context.Context, addr string) (responded bool, err error) {
	nodeCtx := ctx // work requested by the controller outlives the stream
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	l.mu.Lock()
	l.cancel = cancel
	l.mu.Unlock()
	client, closer, err := l.n.cfg.Dial(addr)
	if err != nil {
		return false, err
	}
	defer closer.Close()
	timeout := time.AfterFunc(firstResponseTimeout, func() { cancel(errors.New("controller did not respond in time")) })
	defer timeout.Stop()
	s, err := client.Sync(ctx)
	if err != nil {
		return false, err
	}
	q := &sendQueue{wake: make(chan struct{}, 1)}
	if !l.open(ctx, q, client) {
		return false, ctx.Err()
	}
	var sender sync.WaitGroup
	sender.Go(func() {
		if err := l.writeLoop(ctx, s, q); err != nil {
			cancel(err)
		}
	})
	defer sender.Wait()
	defer cancel(nil)
	defer l.close()
	for {
		m, err := s.Recv()
		if err != nil {
			return responded, errors.Join(err, context.Cause(ctx))
		}
		if m.Refusal != "" {
			return responded, refusedError(m.Refusal)
		}
		if !responded {
			responded = true
			timeout.Stop()
		}
		l.n.post(nodeCtx, func() { l.n.handleMessage(nodeCtx, m) })
	}
}

// open installs q as the stream's queue, primed with the node's hello and all unacknowledged
// reports. It returns false if ctx is canceled first.
func (l *link) open(ctx context.Context, q *sendQueue, client pb.ControllerClient) bool {
	opened := make(chan struct{})
	l.n.post(ctx, func() {
		hello := l.n.helloMessage()
		l.opened++
		hello.StreamSeq = l.opened
		q.add(&pb.FromNode{Hello: hello})
		for _, r := range l.n.unackedReports() {
			q.add(&pb.FromNode{Report: r})
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		if ctx.Err() != nil {
			return // open has given up, and would not close the stream
		}
		l.out = q
		l.conn = client
		close(l.up)
		close(opened)
	})
	select {
	case <-opened:
		return true
	case <-ctx.Done():
		l.close()
		return false
	}
}

func (l *link) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.out != nil {
		l.out = nil
		l.conn = nil
		l.up = make(chan struct{})
	}
}

// writeLoop sends queued messages and periodic heartbeats until ctx is canceled or a send fails.
func (l *link) writeLoop(ctx context.Context, s pb.Controller_SyncClient, q *sendQueue) error {
	due := time.Now().Add(l.n.heartbeatInterval())
	for nextSeq := uint64(1); ; {
		// Other traffic never postpones a heartbeat: only heartbeats renew leases.
		due = earlier(due, time.Now().Add(l.n.heartbeatInterval()))
		timer := time.NewTimer(time.Until(due))
		select {
		case <-q.wake:
		case <-timer.C:
			seq := nextSeq
			nextSeq++
			due = time.Now().Add(l.n.heartbeatInterval())
			l.n.post(ctx, func() {
				if l.n.problems["devices"] != "" {
					l.n.checkDevices()
				}
				q.add(&pb.FromNode{Heartbeat: l.n.heartbeatMessage(seq)})
			})
		case <-ctx.Done():
			timer.Stop()
			s.CloseSend()
			return nil
		}
		timer.Stop()
		for _, m := range q.take() {
			if err := s.Send(m); err != nil {
				return fmt.Errorf("send: %w", err)
			}
		}
	}
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}
