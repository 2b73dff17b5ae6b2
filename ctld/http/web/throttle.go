package web

import (
	"maps"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"muster/internal/budget"
	"muster/internal/httpserver"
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

// Limits on the requests of one address that share a throttle: 500 a second and 100 MB a second, after a
// burst of twice as much.
const (
	requestCost  = 2 * time.Millisecond
	byteCost     = 10 * time.Nanosecond
	requestBurst = 2 * time.Second
)

// throttleCapacity is the memory of the responses that share a throttle, in bytes.
const throttleCapacity = 64 << 20

// throttle rejects the requests of an address that exceeds the limits.
func throttle(next http.Handler) http.Handler {
	memory := budget.NewPool(func() int64 { return throttleCapacity })
	loads := addressLoads{buckets: map[netip.Addr]*bucket{}}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		address := httpserver.ClientAddress(r)
		load := loads.get(address, time.Now())
		if load.add(time.Now(), 0) >= requestBurst {
			refuseAddress(w, r, "without authentication, an address may make 500 requests and fetch 100 MB a second")
			return
		}
		lease := memory.Open(address.String())
		defer lease.Close()
		if err := lease.Charge(compressorCost); err != nil {
			refuseAddress(w, r, err.Error())
			return
		}
		load.add(time.Now(), requestCost)
		counter := &countingWriter{ResponseWriter: w}
		next.ServeHTTP(counter, r)
		load.add(time.Now(), time.Duration(counter.written)*byteCost)
	})
}

func refuseAddress(w http.ResponseWriter, r *http.Request, limit string) {
	w.Header().Set("Retry-After", "1")
	writeError(w, r, http.StatusTooManyRequests, "too many requests: "+limit)
}

// addressLoads holds the buckets of the addresses that have recently sent a request.
type addressLoads struct {
	mu      sync.Mutex
	buckets map[netip.Addr]*bucket
	sweptAt time.Time
}

func (l *addressLoads) get(address netip.Addr, now time.Time) *bucket {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.sweptAt) > requestBurst {
		l.sweptAt = now
		maps.DeleteFunc(l.buckets, func(_ netip.Addr, b *bucket) bool { return b.add(now, 0) == 0 })
	}
	if l.buckets[address] == nil {
		l.buckets[address] = &bucket{}
	}
	return l.buckets[address]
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
