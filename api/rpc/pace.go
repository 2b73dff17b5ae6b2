package rpc

import (
	"context"
	"time"

	"muster/api/identity"
)

// The reads of a compute node or a remote host are worked on in a few lanes, each of which rests
// for a multiple of the time that it has worked. Short rests are saved up.
const (
	readLanes  = 2
	restFactor = 7
	minRest    = 20 * time.Millisecond
	maxRest    = time.Second
)

// lanes holds those that are free, each as the rest that it owes.
type lanes chan time.Duration

func newLanes() lanes {
	l := make(lanes, readLanes)
	for range readLanes {
		l <- 0
	}
	return l
}

// Turn is the right of one call to be worked on. It belongs to one goroutine.
type Turn struct {
	lanes lanes
	owed  time.Duration
	begun time.Time // zero: it has no lane
}

// ReadTurn is the turn of a call that reads, not yet begun; nil if its host needs none.
func ReadTurn(ctx context.Context) *Turn {
	h, ok := ctx.Value(refusal{}).(*burden)
	if !ok || h.who.Role == identity.Login {
		return nil
	}
	return &Turn{lanes: h.lanes}
}

// Begin waits for a lane.
func (t *Turn) Begin(ctx context.Context) error {
	select {
	case t.owed = <-t.lanes:
		t.begun = time.Now()
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// End gives the lane back, if the call has one.
func (t *Turn) End() {
	if t.begun.IsZero() {
		return
	}
	owed := t.owed + restFactor*time.Since(t.begun)
	t.begun = time.Time{}
	if owed < minRest {
		t.lanes <- owed
		return
	}
	time.AfterFunc(min(owed, maxRest), func() { t.lanes <- 0 })
}
