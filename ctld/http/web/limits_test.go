package web

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"muster/api"
	"muster/api/identity"
	"muster/ctld/flowcontrol"
	"muster/internal/clock"
	"muster/internal/httpserver"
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
				body, err := cache.get(t.Context(), key, func() ([]byte, error) {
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

func TestRenderCache_AbandonedRequestDoesNotRender(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cache := newRenderCache()
		unblock := make(chan struct{})
		defer close(unblock)
		go cache.get(t.Context(), cacheKey{}, func() ([]byte, error) {
			<-unblock
			return nil, nil
		})
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := cache.get(ctx, cacheKey{}, nil); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want the error of the context", err)
		}
	})
}

func TestThrottle(t *testing.T) {
	for _, c := range []struct {
		name  string
		size  int
		burst int // requests that are served at once
	}{
		{"many requests", 0, 1000},
		{"large responses", 9_800_000, 20},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				body := make([]byte, c.size)
				handler := throttle(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Write(body) }))
				// flood returns how many requests from an address are served before the first refusal.
				flood := func(address string) (served int) {
					request := httptest.NewRequest(http.MethodGet, "/", nil)
					request.RemoteAddr = address + ":1234"
					for ; served <= 2*c.burst; served++ {
						response := &httptest.ResponseRecorder{}
						handler.ServeHTTP(response, request)
						if response.Code == http.StatusTooManyRequests {
							break
						}
					}
					return served
				}
				if first, second := flood("192.0.2.1"), flood("192.0.2.2"); first != c.burst || second != c.burst {
					t.Errorf("two addresses were served %d and %d requests, want %d each", first, second, c.burst)
				}
				time.Sleep(time.Second)
				if served := flood("192.0.2.1"); served != c.burst/2 {
					t.Errorf("a second later, %d requests were served, want %d", served, c.burst/2)
				}
			})
		})
	}
}

func TestCountValues(t *testing.T) {
	for document, want := range map[string]int{
		`"text"`:                    0,
		`{"a": [1, 2], "b": {}}`:    7,
		`{"a,:[{": "\",:[{\\"}`:     2,
		`["\\", [], []]`:            5,
		`[[[[ not JSON, "unclosed,`: 5,
	} {
		if got := countValues([]byte(document)); got != want {
			t.Errorf("countValues(%s) = %d, want %d", document, got, want)
		}
	}
}

func TestReadBody(t *testing.T) {
	values := func(n int) string { return "[" + strings.Repeat("0,", n-1) + "0]" }
	for _, c := range []struct {
		name     string
		body     string
		wantHint string
	}{
		{"largest body", strings.Repeat(" ", maxBodyBytes), ""},
		{"too many bytes", strings.Repeat(" ", maxBodyBytes+1), "the limit is 8388608 bytes"},
		{"most values", values(maxBodyValues), ""},
		{"too many values", values(maxBodyValues + 1), "the limit is 100000 JSON keys and values"},
	} {
		for _, length := range []int{len(c.body), -1} {
			memory := flowcontrol.NewMemory(func() (int, int) { return 0, 0 })
			request := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(c.body))
			request.ContentLength = int64(length)
			body, err := readBody(request, memory.Open(&api.Caller{UID: 1000}))
			if c.wantHint == "" && (err != nil || string(body) != c.body || memory.Used() < 16<<20) {
				t.Errorf("%s, length %d: read %d bytes and charged %d, %v", c.name, length, len(body), memory.Used(), err)
			}
			rejection, ok := errors.AsType[*api.Error](err)
			if c.wantHint != "" && (!ok || rejection.Kind != api.ErrTooLarge || rejection.Hint != c.wantHint) {
				t.Errorf("%s, length %d: got %#v, want ErrTooLarge with %q", c.name, length, err, c.wantHint)
			}
		}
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
		Run(ctx, Config{Identity: new(identity.Identity), Address: busy.Addr().String(), Clock: clk}, http.NotFoundHandler(), new(httpserver.Certificates), slog.New(slog.DiscardHandler))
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
