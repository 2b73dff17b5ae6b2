package rpc

import (
	"context"
	"time"

	"muster/api/identity"
)

// Read throttling for compute nodes and remote hosts. Each host's reads run in readLanes lanes.
// After serving a read, a lane pauses for pauseFactor times as long as the read took, up to
// maxPause. Pauses shorter than minPause accumulate.
const (
	readLanes   = 2
	pauseFactor = 7
	minPause    = 20 * time.Millisecond
	maxPause    = time.Second
)

// lanes holds a host's free lanes, each represented by its accumulated pause.
type lanes chan time.Duration

func newLanes() lanes {
	l := make(lanes, readLanes)
	for range readLanes {
		l <- 0
	}
	return l
}

// ReadPermit throttles one read call. It is not safe for concurrent use.
type ReadPermit struct {
	lanes      lanes
	pause      time.Duration
	acquiredAt time.Time // zero while the permit holds no lane
}

// NewReadPermit returns a permit, not yet acquired, for the read call in ctx. It returns nil if
// the calling host is not throttled.
func NewReadPermit(ctx context.Context) *ReadPermit {
	h, ok := ctx.Value(quotaKey{}).(*hostQuota)
	if !ok || h.peer.Role == identity.Login {
		return nil
	}
	return &ReadPermit{lanes: h.lanes}
}

// Acquire blocks until a lane is free or ctx is done.
func (p *ReadPermit) Acquire(ctx context.Context) error {
	select {
	case p.pause = <-p.lanes:
		p.acquiredAt = time.Now()
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Release returns the permit's lane, if it holds one. The lane becomes free after its pause.
func (p *ReadPermit) Release() {
	if p.acquiredAt.IsZero() {
		return
	}
	pause := p.pause + pauseFactor*time.Since(p.acquiredAt)
	p.acquiredAt = time.Time{}
	if pause < minPause {
		p.lanes <- pause
		return
	}
	time.AfterFunc(min(pause, maxPause), func() { p.lanes <- 0 })
}
