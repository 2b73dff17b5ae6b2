package httpauth

import (
	"maps"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// Limits on each controller. Rates are in requests a second.
const (
	userRate  = 250
	userBurst = 1000
	// maxOpenRequests bounds the streams of one user. A page keeps up to two open.
	maxOpenRequests = 512

	failureRate  = 20
	failureBurst = 300

	// sweepInterval is how often a limiter forgets its idle clients.
	sweepInterval = 10 * time.Second
)

// limiter limits the request rate and the open requests of each client. It is safe for concurrent use.
type limiter struct {
	rate  rate.Limit
	burst int

	mu      sync.Mutex
	clients map[string]*allowance
	sweptAt time.Time
}

type allowance struct {
	bucket *rate.Limiter
	open   int
}

func newLimiter(perSecond rate.Limit, burst int) *limiter {
	return &limiter{rate: perSecond, burst: burst, clients: map[string]*allowance{}}
}

// acquire admits a request of a client, unless it exceeds a limit. The caller must call release when an
// admitted request ends.
func (l *limiter) acquire(client string, now time.Time) (release func(), ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.sweptAt) > sweepInterval {
		l.sweptAt = now
		maps.DeleteFunc(l.clients, func(_ string, a *allowance) bool {
			return a.open == 0 && a.bucket.TokensAt(now) >= float64(l.burst)
		})
	}
	a := l.clients[client]
	if a == nil {
		a = &allowance{bucket: rate.NewLimiter(l.rate, l.burst)}
		l.clients[client] = a
	}
	if a.open >= maxOpenRequests || !a.bucket.AllowN(now, 1) {
		return nil, false
	}
	a.open++
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		a.open--
	}, true
}

// allow is like acquire for a request that has already ended.
func (l *limiter) allow(client string, now time.Time) bool {
	release, ok := l.acquire(client, now)
	if ok {
		release()
	}
	return ok
}
