package store

import (
	"context"
	"sync"
	"time"

	"muster/internal/clock"
)

// pauseDetector detects that this process was recently paused: stopped, starved of CPU, or
// suspended with its machine.
//
// Raft verifies leadership by counting heartbeat responses that arrive after the request. After a
// pause, old responses may still be buffered although another leader has since been elected.
// Without a pause no response is that old, because a leader that hears nothing for its lease steps
// down before the followers time out.
type pauseDetector struct {
	maxGap time.Duration        // longest gap that is ignored; below the followers' timeout
	now    func() time.Duration // called with mu held

	mu            sync.Mutex
	last          time.Duration // time of the last check
	distrustUntil time.Duration // responses are distrusted until this time
}

// distrustPeriod is how long responses are distrusted after a pause. Raft reads its connections
// continuously, so stale responses are drained well before then.
const distrustPeriod = 3 * time.Second

func newPauseDetector(lease time.Duration) *pauseDetector {
	return &pauseDetector{maxGap: lease / 2, now: newSuspendAwareClock()}
}

// newSuspendAwareClock returns a clock that starts at distrustPeriod. Between readings it advances with the monotonic
// clock or the wall clock, whichever is more, because only the wall clock counts a suspension of the machine. A step of
// the wall clock thus looks like a pause, which is harmless.
func newSuspendAwareClock() func() time.Duration {
	last := time.Now()
	elapsed := distrustPeriod
	return func() time.Duration {
		now := time.Now()
		elapsed += max(now.Sub(last), now.Round(0).Sub(last.Round(0)))
		last = now
		return elapsed
	}
}

// run checks the clock often enough that only a real pause leaves a gap, until ctx is done.
func (d *pauseDetector) run(ctx context.Context) {
	for range clock.Every(ctx, d.maxGap/2) {
		d.recentlyPaused()
	}
}

// reset forgets the time before the call, during which run was not running.
func (d *pauseDetector) reset() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.last = d.now()
}

// recentlyPaused reports whether the process was paused within distrustPeriod. The first call
// after a pause detects it.
func (d *pauseDetector) recentlyPaused() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := d.now()
	if now-d.last > d.maxGap {
		d.distrustUntil = now + distrustPeriod
	}
	d.last = max(d.last, now)
	return now < d.distrustUntil
}
