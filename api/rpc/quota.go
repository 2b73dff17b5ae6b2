package rpc

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"muster/api/identity"
)

// Per-host limits, which keep a host with a stolen key from exhausting a server's memory. Agents
// limit each of their users to far less. Controllers are exempt because they forward calls from
// all hosts.
const (
	maxHostStreams       = 8192      // open streams; an agent has one for each command and step
	maxHostReads         = 8         // first messages being received, each up to maxMessageSize
	maxHostSharedStreams = 8         // multiplexed streams; an agent has one, plus dead ones
	maxHostBytes         = 256 << 20 // total size of the first messages of unanswered calls
	// denialInterval is the minimum time between two permission denials to one host, so that
	// forbidden calls cannot crowd out other work. The host's other calls are not delayed.
	denialInterval = 3 * time.Millisecond
)

// MaxSharedCallBytes is the maximum size of a call, including its Caller, on the multiplexed
// stream (Controller.Calls). A larger call gets its own stream.
const MaxSharedCallBytes = 64 << 10

// hostConnections counts the established connections of each host. It is safe for concurrent use.
type hostConnections struct {
	mu   sync.Mutex
	open map[identity.Peer]int
}

// add counts a connection unless the host already has maxHostConnections. remove is idempotent.
func (c *hostConnections) add(host identity.Peer) (remove func(), ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open[host] >= maxHostConnections {
		return nil, false
	}
	if c.open == nil {
		c.open = map[identity.Peer]int{}
	}
	c.open[host]++
	return sync.OnceFunc(func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.open[host]--
		if c.open[host] == 0 {
			delete(c.open, host)
		}
	}), true
}

// quotaTable tracks the quota of every host that has calls in flight.
type quotaTable struct {
	uploads uploadQueues

	mu    sync.Mutex
	hosts map[identity.Peer]*hostQuota
}

// hostQuota tracks the resources that one host's calls are using.
type hostQuota struct {
	peer    identity.Peer
	table   *quotaTable
	reading chan struct{} // semaphore of size maxHostReads
	denying chan struct{} // semaphore of size 1
	sharing chan struct{} // semaphore of size maxHostSharedStreams
	lanes   lanes

	// Guarded by quotaTable.mu.
	streams, bytes int
}

func newHostQuota(peer identity.Peer, table *quotaTable) *hostQuota {
	return &hostQuota{
		peer:    peer,
		table:   table,
		reading: make(chan struct{}, maxHostReads),
		denying: make(chan struct{}, 1),
		sharing: make(chan struct{}, maxHostSharedStreams),
		lanes:   newLanes(),
	}
}

// throttleDenial blocks until the host may be sent another denial or ctx is done.
func (h *hostQuota) throttleDenial(ctx context.Context) {
	select {
	case h.denying <- struct{}{}:
	case <-ctx.Done():
		return
	}
	select {
	case <-time.After(denialInterval):
	case <-ctx.Done():
	}
	<-h.denying
}

func newQuotaTable() *quotaTable { return &quotaTable{hosts: map[identity.Peer]*hostQuota{}} }

// openStream counts a new stream against the peer's quota. If it succeeds, the caller must call
// closeStream.
func (t *quotaTable) openStream(peer identity.Peer) (*hostQuota, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	h := t.hosts[peer]
	if h == nil {
		h = newHostQuota(peer, t)
		t.hosts[peer] = h
	}
	if h.streams >= maxHostStreams {
		return nil, quotaExceeded(peer)
	}
	h.streams++
	return h, nil
}

// closeStream releases a stream and the bytes reserved for its first message.
func (t *quotaTable) closeStream(peer identity.Peer, h *hostQuota, bytes int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	h.bytes -= bytes
	h.streams--
	if h.streams == 0 {
		delete(t.hosts, peer)
	}
}

// reserveBytes counts a message's size against the peer's quota.
func (t *quotaTable) reserveBytes(peer identity.Peer, h *hostQuota, bytes int) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if h.bytes+bytes > maxHostBytes {
		return quotaExceeded(peer)
	}
	h.bytes += bytes
	return nil
}

// AcquireCall counts a call on a multiplexed stream against its host's quota, as if it had its own
// stream. The caller must call release after responding.
func AcquireCall(ctx context.Context, bytes int) (release func(), err error) {
	h, ok := ctx.Value(quotaKey{}).(*hostQuota)
	if !ok {
		return func() {}, nil
	}
	if _, err := h.table.openStream(h.peer); err != nil {
		return nil, err
	}
	if err := h.table.reserveBytes(h.peer, h, bytes); err != nil {
		h.table.closeStream(h.peer, h, 0)
		return nil, err
	}
	return func() { h.table.closeStream(h.peer, h, bytes) }, nil
}

// AcquireSharedStream counts a multiplexed stream against its host's quota. The caller must call
// release when the stream ends.
func AcquireSharedStream(ctx context.Context) (release func(), err error) {
	h, ok := ctx.Value(quotaKey{}).(*hostQuota)
	if !ok {
		return func() {}, nil
	}
	select {
	case h.sharing <- struct{}{}:
		return func() { <-h.sharing }, nil
	default:
		return nil, quotaExceeded(h.peer)
	}
}

func quotaExceeded(peer identity.Peer) error {
	return status.Errorf(codes.Unavailable, "%s has too many requests in flight", peer)
}

// readFirstMessage reads a stream's first message into m and returns the number of bytes that it
// reserved for it.
func (t *quotaTable) readFirstMessage(ctx context.Context, peer identity.Peer, h *hostQuota, read func(any) error, m any) (int, error) {
	done, err := t.uploads.await(ctx, peer)
	if err != nil {
		return 0, err
	}
	defer done()
	select {
	case h.reading <- struct{}{}:
	case <-ctx.Done():
		return 0, ctx.Err()
	}
	err = read(m)
	<-h.reading
	if err != nil {
		return 0, err
	}
	bytes := 0
	if p, ok := m.(proto.Message); ok {
		bytes = proto.Size(p)
	}
	if err := t.reserveBytes(peer, h, bytes); err != nil {
		return 0, err
	}
	return bytes, nil
}
