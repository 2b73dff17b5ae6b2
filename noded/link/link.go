// Package link keeps a node connected to one of the controllers, over a stream that carries the leader's
// desired state in one direction, and heartbeats and reports in the other.
package link

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"muster/api/pb"
	"muster/api/rpc"
	"muster/internal/retry"
	"muster/noded/loop"
)

// Config configures a Link.
type Config struct {
	Controllers []string // initial host:port addresses
	Dial        func(addr string) (pb.ControllerClient, io.Closer, error)
	// OnControllers, if set, is called when the list of controller addresses changes.
	OnControllers func([]string)
	Loop          *loop.Loop
	Log           *slog.Logger

	// The remaining functions are called on the event loop.

	// Hello returns the first message of a stream, and the unacknowledged reports that follow it.
	Hello func() (*pb.Hello, []*pb.Report)
	// Heartbeat returns the heartbeat with the given sequence number.
	Heartbeat func(seq uint64) *pb.Heartbeat
	// Receive processes a message from the leader.
	Receive func(*pb.ToNode)
}

// Link maintains one stream to any one of the controllers. Messages sent while it is disconnected
// are dropped; anything that must not be lost is in the journal. It is safe for concurrent use.
type Link struct {
	cfg    Config
	timers atomic.Pointer[timers]

	mu     sync.Mutex
	addrs  []string
	out    *sendQueue          // send queue of the current stream; nil if disconnected
	conn   pb.ControllerClient // client of the current stream
	up     chan struct{}       // closed once a stream is open
	cancel func(error)         // cancels the current stream

	opened uint64 // number of streams opened so far; owned by the event loop
}

// New returns a link, which is disconnected until Run is called.
func New(cfg Config) *Link {
	l := &Link{cfg: cfg, addrs: slices.Clone(cfg.Controllers), up: make(chan struct{}), cancel: func(error) {}}
	l.timers.Store(newTimers(initialHeartbeat, initialTolerance))
	return l
}

func (l *Link) nextHeartbeat() time.Time { return time.Now().Add(l.timers.Load().heartbeat) }

// extraHeartbeatSeq is the sequence number of a heartbeat sent outside the regular schedule.
const extraHeartbeatSeq = 1

// SendHeartbeat sends a heartbeat outside the regular schedule. It must be called on the event loop.
func (l *Link) SendHeartbeat() { l.Send(&pb.FromNode{Heartbeat: l.cfg.Heartbeat(extraHeartbeatSeq)}) }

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

// Send queues a message, or drops it if there is no stream.
func (l *Link) Send(m *pb.FromNode) {
	l.mu.Lock()
	q := l.out
	l.mu.Unlock()
	if q != nil {
		q.add(m)
	}
}

// Reconnect closes the current stream, so that the node registers again with a fresh hello.
func (l *Link) Reconnect() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cancel(errors.New("reconnecting to report a change in node status"))
}

// Client blocks until a stream is open and returns its controller client.
func (l *Link) Client(ctx context.Context) (pb.ControllerClient, error) {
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

// SetAddrs replaces the controller addresses with a list received from a controller. An empty list
// is ignored.
func (l *Link) SetAddrs(addrs []string) {
	if len(addrs) == 0 {
		return
	}
	l.mu.Lock()
	changed := !slices.Equal(l.addrs, addrs)
	l.addrs = slices.Clone(addrs)
	l.mu.Unlock()
	if changed && l.cfg.OnControllers != nil {
		l.cfg.OnControllers(addrs)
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

// Run keeps a stream open until ctx is canceled. It tries the controllers in turn and backs off
// after each round in which none responded.
func (l *Link) Run(ctx context.Context) {
	backoff := retry.Backoff{Min: minReconnectBackoff}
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
		backoff.Max = maxReconnectBackoff
		if refusal := refusalReason(err); refusal == "" {
			l.cfg.Log.Info("controller stream closed", "controller", addr, "err", err)
		} else {
			backoff.Max = maxRefusedBackoff
			responded = false
			if refusal != loggedRefusal {
				l.cfg.Log.Error("the cluster refuses this node", "controller", addr, "reason", refusal)
			}
			loggedRefusal = refusal
		}
		if responded {
			next += rand.N(max(numAddrs-1, 1)) // share that controller's nodes among the others
			tried = 0
			loggedRefusal = ""
			backoff.Reset()
		}
		if tried < numAddrs && !responded {
			continue
		}
		tried = 0
		backoff.Wait(ctx)
	}
}

// firstResponseTimeout is how long a controller may take to send its first message.
const firstResponseTimeout = 5 * time.Second

// runStream runs one stream until it fails. responded reports whether the controller sent any
// message.
func (l *Link) runStream(ctx context.Context, addr string) (responded bool, err error) {
	nodeCtx := ctx // work requested by the controller outlives the stream
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	l.mu.Lock()
	l.cancel = cancel
	l.mu.Unlock()
	client, closer, err := l.cfg.Dial(addr)
	if err != nil {
		return false, err
	}
	defer closer.Close()
	watch := newWatchdog(cancel)
	defer watch.heard()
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
		if err := l.writeLoop(ctx, s, q, watch); err != nil {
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
		responded = true
		watch.heard()
		l.cfg.Loop.Post(nodeCtx, func() { l.cfg.Receive(m) })
	}
}

// open installs q as the stream's queue, primed with the node's hello and all unacknowledged
// reports. It returns false if ctx is canceled first.
func (l *Link) open(ctx context.Context, q *sendQueue, client pb.ControllerClient) bool {
	opened := make(chan struct{})
	l.cfg.Loop.Post(ctx, func() {
		hello, reports := l.cfg.Hello()
		l.opened++
		hello.StreamSeq = l.opened
		q.add(&pb.FromNode{Hello: hello})
		for _, r := range reports {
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

func (l *Link) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.out != nil {
		l.out = nil
		l.conn = nil
		l.up = make(chan struct{})
	}
}

// writeLoop sends queued messages and periodic heartbeats until ctx is canceled or a send fails.
func (l *Link) writeLoop(ctx context.Context, s pb.Controller_SyncClient, q *sendQueue, watch *watchdog) error {
	due := l.nextHeartbeat()
	for nextSeq := uint64(1); ; {
		// Other traffic never postpones a heartbeat: only heartbeats renew leases.
		due = earlier(due, l.nextHeartbeat())
		timer := time.NewTimer(time.Until(due))
		select {
		case <-q.wake:
		case <-timer.C:
			seq := nextSeq
			nextSeq++
			due = l.nextHeartbeat()
			l.cfg.Loop.Post(ctx, func() { q.add(&pb.FromNode{Heartbeat: l.cfg.Heartbeat(seq)}) })
		case <-ctx.Done():
			timer.Stop()
			s.CloseSend()
			return nil
		}
		timer.Stop()
		for _, m := range q.take() {
			if m.Heartbeat != nil {
				watch.sending(m.Heartbeat, l.timers.Load())
			}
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

// maxReportText bounds each text field of a report, in bytes. Users can influence these texts, and
// controllers close a node's stream on an oversized report.
const maxReportText = 1 << 10

// Truncate shortens a text for the leader to 1 KiB by cutting its middle, since the start says what
// failed and the end says why.
func Truncate(text string) string {
	const gap = " ... "
	if half := (maxReportText - len(gap)) / 2; len(text) > maxReportText {
		text = text[:half] + gap + text[len(text)-half:]
	}
	return strings.ToValidUTF8(text, "?")
}
