package store

import (
	"context"
	"sync"
	"time"

	"muster/internal/clock"
)

// awake knows whether this process was kept from running a short while ago: stopped,
// starved, or with the whole machine. Raft confirms a lead by the answers to
// heartbeats that come in after the question. When a process wakes, answers lie there
// that were given before it slept, and the others may have elected another leader
// since. Without such a sleep none is so old: a leader that hears nothing for its
// lease steps down before the others lose patience.
type awake struct {
	limit time.Duration // of a gap that may be overlooked; below the patience of followers
	now   func() (time.Duration, error)

	mu    sync.Mutex
	last  time.Duration // when somebody looked last
	until time.Duration // up to when answers are doubted
}

// doubtTime is how long after a sleep answers are doubted. The connections of raft are
// read all the time, so that old ones are gone long before.
const doubtTime = 3 * time.Second

func newAwake(lease time.Duration) *awake { return &awake{limit: lease / 2, now: clock.SinceBoot} }

// watch looks often enough that only a sleep makes a gap, until ctx ends.
func (a *awake) watch(ctx context.Context) {
	tick := time.NewTicker(a.limit / 4)
	defer tick.Stop()
	for {
		a.slept()
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// slept tells whether this process has slept lately. Whoever asks first after a sleep
// finds the gap; without a clock it always has.
func (a *awake) slept() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	now, err := a.now()
	if err != nil {
		return true
	}
	if now-a.last > a.limit {
		a.until = now + doubtTime
	}
	a.last = max(a.last, now)
	return now < a.until
}
