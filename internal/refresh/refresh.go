// Package refresh repeats a reading at an interval, and sooner for callers that need a fresh one.
package refresh

import (
	"context"
	"sync"
	"time"
)

// MinInterval is the shortest time between two readings on request.
const MinInterval = 200 * time.Millisecond

// Loop schedules the readings. The zero value is ready for use, and its methods are safe for concurrent use.
type Loop struct {
	once sync.Once
	wake chan struct{}

	mu   sync.Mutex
	next chan struct{} // closed after the next reading; nil if nobody has asked for one
}

func (l *Loop) wakeups() chan struct{} {
	l.once.Do(func() { l.wake = make(chan struct{}, 1) })
	return l.wake
}

// Run calls read at once, and again after each interval or request, until ctx is canceled. requested tells read
// whether a caller of Refresh is waiting.
func (l *Loop) Run(ctx context.Context, interval func() time.Duration, read func(requested bool)) {
	for ctx.Err() == nil {
		l.mu.Lock()
		done := l.next
		l.next = nil
		select {
		case <-l.wakeups(): // this reading serves that request
		default:
		}
		l.mu.Unlock()
		read(done != nil)
		due := time.After(interval())
		if done != nil {
			close(done)
			select {
			case <-time.After(MinInterval):
			case <-ctx.Done():
			}
		}
		select {
		case <-due:
		case <-l.wakeups():
		case <-ctx.Done():
		}
	}
}

// Refresh waits for a reading that begins after the call, or until ctx ends. Concurrent callers share one.
func (l *Loop) Refresh(ctx context.Context) {
	select {
	case <-l.Request():
	case <-ctx.Done():
	}
}

// Request is like Refresh, but returns a channel that is closed after the reading instead of waiting.
func (l *Loop) Request() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.next == nil {
		l.next = make(chan struct{})
		select {
		case l.wakeups() <- struct{}{}:
		default:
		}
	}
	return l.next
}
