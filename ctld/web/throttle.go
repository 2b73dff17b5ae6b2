package web

import (
	"net/http"
	"sync"
	"time"
)

// bucket is a leaky bucket of time: its level falls by one second every second. It is safe for
// concurrent use.
type bucket struct {
	mu      sync.Mutex
	emptyAt time.Time
}

// add raises the level by d and returns the new level.
func (b *bucket) add(now time.Time, d time.Duration) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	level := max(b.emptyAt.Sub(now), 0) + d
	b.emptyAt = now.Add(level)
	return level
}

// Limits on the requests that share a throttle: 500 a second and 100 MB a second, after a burst
// of twice as much.
const (
	requestCost  = 2 * time.Millisecond
	byteCost     = 10 * time.Nanosecond
	requestBurst = 2 * time.Second
)

// throttle delays requests that exceed the limits. It does not reject them, because a client that
// retries at once would cost as much as before. A delayed request keeps one of the limited connections,
// which bounds the delay.
func throttle(next http.Handler) http.Handler {
	var load bucket
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		time.Sleep(load.add(time.Now(), requestCost) - requestBurst)
		counter := &countingWriter{ResponseWriter: w}
		next.ServeHTTP(counter, r)
		load.add(time.Now(), time.Duration(counter.written)*byteCost)
	})
}

// countingWriter counts the bytes of a response body.
type countingWriter struct {
	http.ResponseWriter
	written int
}

// Write implements io.Writer.
func (w *countingWriter) Write(p []byte) (int, error) {
	n, err := w.ResponseWriter.Write(p)
	w.written += n
	return n, err
}

// Unwrap lets http.ResponseController flush a stream.
func (w *countingWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
