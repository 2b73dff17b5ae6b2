package web

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"muster/internal/clock"
)

func TestRenderCache(t *testing.T) {
	const cost = 500 * time.Millisecond
	synctest.Test(t, func(t *testing.T) {
		cache := newRenderCache()
		renders := 0
		// request makes requests for the given time, with a pause between them, and returns their number.
		request := func(key cacheKey, period, pause time.Duration) (count int) {
			renders = 0
			for end := time.Now().Add(period); time.Now().Before(end); time.Sleep(pause) {
				body, err := cache.get(key, func() ([]byte, error) {
					renders++
					time.Sleep(cost)
					return []byte(key.private), nil
				})
				if err != nil || string(body) != key.private {
					t.Fatalf("got %q, %v; want %q", body, err, key.private)
				}
				count++
			}
			return count
		}
		if count := request(cacheKey{}, 10*time.Minute, 5*time.Second); renders != count {
			t.Errorf("regular scrapes: %d of %d were fresh, want all", renders, count)
		}
		const flood = 10 * time.Minute
		request(cacheKey{}, flood, 10*time.Millisecond)
		if spent := time.Duration(renders) * cost; spent > flood/renderShare+2*renderBurst || renders < int(flood/maxCacheAge) {
			t.Errorf("a flood of %v took %v to render", flood, spent)
		}
		request(cacheKey{private: "nodes"}, time.Second, time.Second) // must not get the other body
		time.Sleep(time.Minute)
		if count := request(cacheKey{}, time.Second, 0); renders != count {
			t.Errorf("after the flood: %d of %d were fresh, want all", renders, count)
		}
	})
}

func TestThrottle(t *testing.T) {
	for _, c := range []struct {
		name     string
		size     int
		requests int
		want     time.Duration
	}{
		{"burst", 0, 1000, 0},
		{"many requests", 0, 6000, 10 * time.Second},
		{"large responses", 9_800_000, 121, 10*time.Second + requestCost},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				body := make([]byte, c.size)
				handler := throttle(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Write(body) }))
				request := httptest.NewRequest(http.MethodGet, "/", nil)
				start := time.Now()
				for range c.requests {
					handler.ServeHTTP(&httptest.ResponseRecorder{}, request)
				}
				if got := time.Since(start); got != c.want {
					t.Errorf("%d requests took %v, want %v", c.requests, got, c.want)
				}
			})
		})
	}
}

func TestRun_WaitsForBusyPort(t *testing.T) {
	busy, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer busy.Close()
	ctx, cancel := context.WithCancel(t.Context())
	clk := &retryClock{waiting: make(chan struct{}), elapsed: make(chan time.Time)}
	var server sync.WaitGroup
	server.Go(func() {
		Run(ctx, Config{Address: busy.Addr().String(), Clock: clk}, http.NotFoundHandler(), slog.New(slog.DiscardHandler))
	})
	defer server.Wait()
	defer cancel()

	<-clk.waiting
	busy.Close()
	clk.elapsed <- time.Time{}
	for deadline := time.Now().Add(10 * time.Second); ; time.Sleep(time.Millisecond) {
		response, err := http.Get("http://" + busy.Addr().String())
		if err == nil {
			response.Body.Close()
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("the server did not take over the port: %v", err)
		}
	}
}

// retryClock lets a test end a single wait.
type retryClock struct {
	clock.System
	waiting chan struct{} // closed when the wait begins
	elapsed chan time.Time
}

func (c *retryClock) After(time.Duration) <-chan time.Time {
	close(c.waiting)
	return c.elapsed
}
