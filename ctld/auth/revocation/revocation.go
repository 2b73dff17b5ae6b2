// Package revocation distributes certificate revocations from the replicated state
// to the hosts connected to a controller. Login hosts learn the controllers' addresses on
// the same stream.
package revocation

import (
	"context"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"muster/api"
	"muster/api/identity"
	"muster/api/pb"
	"muster/api/rpc"
	"muster/internal/clock"
	"muster/job"
	"muster/state"
)

// pollInterval is how often the state is checked for new revocations.
const pollInterval = 250 * time.Millisecond

// List holds the latest revocation of each daemon, to send to hosts. Hosts remember what they
// receive, so each stream tracks its position in the list. It is safe for concurrent use.
type List struct {
	mu      sync.Mutex
	latest  map[daemon]*pb.Revocation
	entries []entry // by ascending position
	end     int     // position after the last entry
	// controllers holds the addresses of the controllers. It is replaced, never modified.
	controllers []string
	changed     chan struct{} // closed and replaced when entries or controllers changes
}

type daemon struct{ role, name string }

type entry struct {
	position   int
	revocation *pb.Revocation
}

// NewList returns an empty list.
func NewList() *List {
	return &List{latest: map[daemon]*pb.Revocation{}, changed: make(chan struct{})}
}

// Run keeps the list in sync with the latest snapshot and controller addresses until ctx is
// canceled.
func (l *List) Run(ctx context.Context, snapshot func() *state.Snapshot, controllers func() []string) {
	var last *state.Trust
	for range clock.Every(ctx, pollInterval) {
		if trust := snapshot().Trust(); trust != last {
			l.update(trust)
			last = trust
		}
		l.setControllers(controllers())
	}
}

// update appends the revocations in trust that the list lacks. It drops the entries that they
// supersede, because a cloud node is revoked each time it powers down.
func (l *List) update(trust *state.Trust) {
	l.mu.Lock()
	defer l.mu.Unlock()
	before := l.end
	for _, r := range trust.Revocations {
		key := daemon{r.Role, r.Name}
		known := l.latest[key]
		// Only controllers validate user tokens, so hosts do not need those entries.
		if r.Role == job.RoleUser || known != nil && known.ThroughMs >= int64(r.RefusedThrough()) {
			continue
		}
		l.latest[key] = &pb.Revocation{Role: r.Role, Name: r.Name, ThroughMs: int64(r.RefusedThrough())}
		l.entries = append(l.entries, entry{l.end, l.latest[key]})
		l.end++
	}
	if l.end == before {
		return
	}
	l.entries = slices.DeleteFunc(l.entries, func(e entry) bool {
		return l.latest[daemon{e.revocation.Role, e.revocation.Name}] != e.revocation
	})
	l.notify()
}

func (l *List) setControllers(addresses []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !slices.Equal(l.controllers, addresses) {
		l.controllers = addresses
		l.notify()
	}
}

func (l *List) currentControllers() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.controllers
}

// notify wakes the streams. The caller must hold l.mu.
func (l *List) notify() {
	close(l.changed)
	l.changed = make(chan struct{})
}

// Since returns the revocations starting at the given position, the next position, and a channel
// that is closed when more are added. The first position is 0. The caller must not modify the
// revocations.
func (l *List) Since(position int) (revoked []*pb.Revocation, next int, changed <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	first, _ := slices.BinarySearchFunc(l.entries, position, func(e entry, position int) int { return e.position - position })
	for _, e := range l.entries[first:] {
		revoked = append(revoked, e.revocation)
	}
	return revoked, l.end, l.changed
}

// Serve streams all current and future revocations to a host until the stream ends.
// It sends empty messages as keepalives. If stop is canceled first, Serve returns its cause.
func (l *List) Serve(stop context.Context, stream grpc.ServerStreamingServer[pb.RevocationsReply]) error {
	peer, ok := rpc.PeerFromContext(stream.Context())
	if !ok {
		return status.Error(codes.PermissionDenied, "only hosts with a certificate may subscribe to revocations")
	}
	keepalive := time.NewTicker(api.LongPollKeepalive)
	defer keepalive.Stop()
	position := 0
	var announced []string
	for {
		entries, next, changed := l.Since(position)
		position = next
		if peer.Role == identity.Remote {
			// A host outside the cluster talks only to controllers.
			entries = slices.DeleteFunc(entries, func(r *pb.Revocation) bool {
				return r.Role != string(identity.Controller)
			})
		}
		reply := &pb.RevocationsReply{Revoked: entries}
		if current := l.currentControllers(); !slices.Equal(current, announced) {
			reply.Controllers = current
			announced = current
		}
		if len(reply.Revoked) > 0 || len(reply.Controllers) > 0 {
			if err := stream.Send(reply); err != nil {
				return err
			}
		}
		select {
		case <-changed:
		case <-keepalive.C:
			if err := stream.Send(new(pb.RevocationsReply)); err != nil {
				return err
			}
		case <-stream.Context().Done():
			return stream.Context().Err()
		case <-stop.Done():
			return context.Cause(stop)
		}
	}
}
