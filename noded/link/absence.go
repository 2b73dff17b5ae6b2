package link

import (
	"context"
	"math/rand/v2"
	"time"

	"muster/api/pb"
	"muster/internal/retry"
)

// announceTimeout is how long one controller may take to answer an announcement.
const announceTimeout = 2 * time.Second

// AnnounceAbsence sends a hello that announces an absence to the controllers in turn, until one answers or ctx is
// canceled. It returns the time that the leader grants. It needs no event loop, and must not overlap with Run.
func (l *Link) AnnounceAbsence(ctx context.Context, hello *pb.Hello) (time.Duration, error) {
	l.mu.Lock()
	addrs := l.addrs
	l.mu.Unlock()
	for next := rand.N(len(addrs)); ; next++ {
		granted, err := l.announceTo(ctx, addrs[next%len(addrs)], hello)
		if err == nil || refusalReason(err) != "" || !retry.Wait(ctx, minReconnectBackoff) {
			return granted, err
		}
	}
}

func (l *Link) announceTo(ctx context.Context, addr string, hello *pb.Hello) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, announceTimeout)
	defer cancel()
	client, closer, err := l.cfg.Dial(addr)
	if err != nil {
		return 0, err
	}
	defer closer.Close()
	s, err := client.Sync(ctx)
	if err != nil {
		return 0, err
	}
	if err := s.Send(&pb.FromNode{Hello: hello}); err != nil {
		return 0, err
	}
	for {
		m, err := s.Recv()
		if err != nil {
			return 0, err
		}
		if m.Absence != nil {
			return time.Duration(m.Absence.GrantedNs), nil
		}
	}
}
