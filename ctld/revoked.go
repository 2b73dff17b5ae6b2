package ctld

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

// revokedEvery is how often a controller looks for new revocations to tell the hosts that
// are connected to it.
const revokedEvery = 250 * time.Millisecond

// revoked is what hosts are told of certificates that no longer count. They keep it, so
// the list only grows: each stream has had a part of it and gets what follows.
type revoked struct {
	mu    sync.Mutex
	told  map[state.Revocation]bool
	list  []*pb.Revocation
	grown chan struct{} // closed and replaced when the list grows
}

func newRevoked() *revoked {
	return &revoked{told: map[state.Revocation]bool{}, grown: make(chan struct{})}
}

// note adds what the state has and the list has not.
func (r *revoked) note(t *state.Trust) {
	r.mu.Lock()
	defer r.mu.Unlock()
	before := len(r.list)
	for _, x := range t.Revocations {
		if x.Role == service.UserTokens || r.told[x] { // tokens of users are only looked at by controllers
			continue
		}
		r.told[x] = true
		r.list = append(r.list, &pb.Revocation{Role: x.Role, Name: x.Name, ThroughMs: int64(x.Through)})
	}
	if len(r.list) > before {
		close(r.grown)
		r.grown = make(chan struct{})
	}
}

// from returns what follows the first n, and a channel that is closed when there is more.
func (r *revoked) from(n int) ([]*pb.Revocation, <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.list[n:len(r.list):len(r.list)], r.grown
}

// followTrust keeps the list up to date until ctx ends.
func (c *Controller) followTrust(ctx context.Context) error {
	tick := time.NewTicker(revokedEvery)
	defer tick.Stop()
	var last *state.Trust
	for {
		if t := c.store.Snapshot().Trust(); t != last {
			c.revoked.note(t)
			last = t
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}

// Revocations implements pb.ControllerServer.
func (s *server) Revocations(_ *pb.RevocationsRequest, stream grpc.ServerStreamingServer[pb.RevocationsReply]) error {
	peer, ok := rpc.PeerFrom(stream.Context())
	if !ok {
		return status.Error(codes.PermissionDenied, "only hosts with a certificate hear of revocations")
	}
	for had := 0; ; {
		list, grown := s.c.revoked.from(had)
		had += len(list)
		if peer.Role == identity.Remote { // it speaks with controllers, and need not know of others
			list = slices.DeleteFunc(slices.Clone(list), func(r *pb.Revocation) bool { return r.Role != string(identity.Controller) })
		}
		if len(list) > 0 {
			if err := stream.Send(&pb.RevocationsReply{Revoked: list}); err != nil {
				return err
			}
		}
		select {
		case <-grown:
		case <-stream.Context().Done():
			return stream.Context().Err()
		case <-s.stop:
			return status.Error(codes.Unavailable, "the controller stops")
		}
	}
}
