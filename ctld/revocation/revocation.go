// Package revocation distributes certificate revocations from the replicated state
// to the hosts connected to a controller.
package revocation

import (
	"context"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"muster/api/identity"
	"muster/api/pb"
	"muster/api/rpc"
	"muster/ctld/service"
	"muster/state"
)

// pollInterval is how often the state is checked for new revocations.
const pollInterval = 250 * time.Millisecond

// List holds the revocations to send to hosts. Hosts remember what they receive, so
// the list only grows and each stream tracks its position in it. It is safe for
// concurrent use.
type List struct {
	mu      sync.Mutex
	seen    map[state.Revocation]bool
	entries []*pb.Revocation
	changed chan struct{} // closed and replaced when entries grows
}

// NewList returns an empty list.
func NewList() *List {
	return &List{seen: map[state.Revocation]bool{}, changed: make(chan struct{})}
}

// Run keeps the list in sync with the latest snapshot until ctx is canceled.
func (l *List) Run(ctx context.Context, snapshot func() *state.Snapshot) {
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()
	var last *state.Trust
	for {
		if trust := snapshot().Trust(); trust != last {
			l.update(trust)
			last = trust
		}
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

// update appends the revocations in trust that the list lacks.
func (l *List) update(trust *state.Trust) {
	l.mu.Lock()
	defer l.mu.Unlock()
	before := len(l.entries)
	for _, r := range trust.Revocations {
		// Only controllers validate user tokens, so hosts do not need those entries.
		if r.Role == service.UserTokenRole || l.seen[r] {
			continue
		}
		l.seen[r] = true
		l.entries = append(l.entries, &pb.Revocation{Role: r.Role, Name: r.Name, ThroughMs: int64(r.Through)})
	}
	if len(l.entries) > before {
		close(l.changed)
		l.changed = make(chan struct{})
	}
}

// Since returns the entries after the first n, and a channel that is closed when
// more are added. The caller must not modify the entries.
func (l *List) Since(n int) ([]*pb.Revocation, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clip(l.entries[n:]), l.changed
}

// Serve streams all current and future revocations to a host until the stream ends.
// If stop is canceled first, Serve returns its cause.
func (l *List) Serve(stop context.Context, stream grpc.ServerStreamingServer[pb.RevocationsReply]) error {
	peer, ok := rpc.PeerFromContext(stream.Context())
	if !ok {
		return status.Error(codes.PermissionDenied, "only hosts with a certificate may subscribe to revocations")
	}
	position := 0
	for {
		entries, changed := l.Since(position)
		position += len(entries)
		if peer.Role == identity.Remote {
			// A host outside the cluster talks only to controllers.
			entries = slices.DeleteFunc(slices.Clone(entries), func(r *pb.Revocation) bool {
				return r.Role != string(identity.Controller)
			})
		}
		if len(entries) > 0 {
			if err := stream.Send(&pb.RevocationsReply{Revoked: entries}); err != nil {
				return err
			}
		}
		select {
		case <-changed:
		case <-stream.Context().Done():
			return stream.Context().Err()
		case <-stop.Done():
			return context.Cause(stop)
		}
	}
}
