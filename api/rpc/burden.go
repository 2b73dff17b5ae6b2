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

// Bounds of what one host has a server keep, so that one whose key was stolen can't fill its
// memory. Agents bound what each of their users has under way to far less. Controllers, which pass
// on what comes from all hosts, have none.
const (
	hostStreams = 4096      // open at once: a login host has one for each srun and salloc
	hostReading = 8         // first messages that are on their way, each of up to maxMessage
	hostShared  = 8         // streams that calls share: an agent has one, and some that are dead
	hostBytes   = 256 << 20 // of first messages whose calls are not answered yet
	// refusedWait is between two calls that are refused to a host: those that it may not make are
	// no work for others to wait for. Its other calls go past them.
	refusedWait = 3 * time.Millisecond
)

// SharedBytes is how long a call with its caller may be that shares a stream with others
// (Controller.Calls). A longer one has a stream of its own.
const SharedBytes = 64 << 10

// burdens are those of the hosts that have calls here.
type burdens struct {
	mu  sync.Mutex
	all map[identity.Peer]*burden
}

// burden is what one host has under way.
type burden struct {
	who      identity.Peer
	all      *burdens
	reading  chan struct{} // has room for hostReading
	refusing chan struct{} // has room for one
	sharing  chan struct{} // has room for hostShared
	lanes    lanes

	// guarded by burdens.mu
	streams, bytes int
}

func newBurden(who identity.Peer, all *burdens) *burden {
	return &burden{who: who, all: all, reading: make(chan struct{}, hostReading), refusing: make(chan struct{}, 1),
		sharing: make(chan struct{}, hostShared), lanes: newLanes()}
}

// refuse returns when another call of the host may be refused.
func (h *burden) refuse(ctx context.Context) {
	select {
	case h.refusing <- struct{}{}:
	case <-ctx.Done():
		return
	}
	select {
	case <-time.After(refusedWait):
	case <-ctx.Done():
	}
	<-h.refusing
}

func newBurdens() *burdens { return &burdens{all: map[identity.Peer]*burden{}} }

// enter counts a stream; leave must be called for it.
func (b *burdens) enter(who identity.Peer) (*burden, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	h := b.all[who]
	if h == nil {
		h = newBurden(who, b)
		b.all[who] = h
	}
	if h.streams >= hostStreams {
		return nil, tooMuch(who)
	}
	h.streams++
	return h, nil
}

// leave forgets a stream whose first message had so many bytes.
func (b *burdens) leave(who identity.Peer, h *burden, bytes int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	h.bytes -= bytes
	h.streams--
	if h.streams == 0 {
		delete(b.all, who)
	}
}

// hold counts the bytes of a message.
func (b *burdens) hold(who identity.Peer, h *burden, bytes int) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if h.bytes+bytes > hostBytes {
		return tooMuch(who)
	}
	h.bytes += bytes
	return nil
}

// Hold counts a call that shares its stream with others as if it had one of its own. release must
// be called once it is answered.
func Hold(ctx context.Context, bytes int) (release func(), err error) {
	h, ok := ctx.Value(refusal{}).(*burden)
	if !ok {
		return func() {}, nil
	}
	if _, err := h.all.enter(h.who); err != nil {
		return nil, err
	}
	if err := h.all.hold(h.who, h, bytes); err != nil {
		h.all.leave(h.who, h, 0)
		return nil, err
	}
	return func() { h.all.leave(h.who, h, bytes) }, nil
}

// Share counts a stream that calls share. release must be called at its end.
func Share(ctx context.Context) (release func(), err error) {
	h, ok := ctx.Value(refusal{}).(*burden)
	if !ok {
		return func() {}, nil
	}
	select {
	case h.sharing <- struct{}{}:
		return func() { <-h.sharing }, nil
	default:
		return nil, tooMuch(h.who)
	}
}

func tooMuch(who identity.Peer) error {
	return status.Errorf(codes.Unavailable, "%s has too much under way here", who)
}

// first reads the first message of a stream, and returns how many bytes it holds from now on.
func (b *burdens) first(ctx context.Context, who identity.Peer, h *burden, read func(any) error, m any) (int, error) {
	select {
	case h.reading <- struct{}{}:
	case <-ctx.Done():
		return 0, ctx.Err()
	}
	err := read(m)
	<-h.reading
	if err != nil {
		return 0, err
	}
	bytes := 0
	if p, ok := m.(proto.Message); ok {
		bytes = proto.Size(p)
	}
	if err := b.hold(who, h, bytes); err != nil {
		return 0, err
	}
	return bytes, nil
}
