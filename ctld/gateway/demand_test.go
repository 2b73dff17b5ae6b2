package gateway

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"muster/api"
)

// newIdleFixture returns a service that starts on request and has no replica, and a function that gives it one.
func newIdleFixture(t *testing.T, replica http.HandlerFunc) (f *fixture, start func()) {
	f = newFixture(t, replica)
	replicas := f.route.Replicas
	f.route.Replicas = nil
	f.route.Reason = "job 1 is pending"
	f.route.StartsOnRequest = true
	f.route.ReadyPath = "/ping"
	f.update(new(api.RouteUpdate))
	return f, func() {
		f.route.Replicas = replicas
		f.route.Reason = ""
		f.update(new(api.RouteUpdate))
	}
}

func (f *fixture) isWanted(after time.Duration) bool {
	return len(f.server.table.wanted(time.Now().Add(after))) > 0
}

// awaitDemand waits until the service has the given number of requests.
func (f *fixture) awaitDemand(want int) {
	f.t.Helper()
	table := f.server.table
	for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(time.Millisecond) {
		table.mu.Lock()
		open := table.demands[f.route.Label].open
		table.mu.Unlock()
		if open == want {
			return
		}
		if time.Now().After(deadline) {
			f.t.Fatalf("%d requests are open, want %d", open, want)
		}
	}
}

// inBackground sends n requests with the key. It yields their statuses, or 0 for one without a response.
func (f *fixture) inBackground(ctx context.Context, n int) <-chan int {
	statuses := make(chan int, n)
	for range n {
		r, err := http.NewRequestWithContext(ctx, "GET", chatOrigin+"/v1/models", nil)
		if err != nil {
			f.t.Fatal(err)
		}
		r.URL.Host = f.address
		r.Header.Set("Authorization", "Bearer "+chatKey)
		go func() {
			response, err := f.transport.RoundTrip(r)
			if err != nil {
				statuses <- 0
				return
			}
			response.Body.Close()
			statuses <- response.StatusCode
		}()
	}
	return statuses
}

func TestIdleService_RequestWaitsForReplica(t *testing.T) {
	f, start := newIdleFixture(t, echo)
	var body string
	answered := make(chan struct{})
	go func() {
		defer close(answered)
		_, body = f.do("POST", chatOrigin+"/v1/chat", "the prompt", withKey)
	}()
	f.awaitDemand(1)
	for range 2 * maxTries {
		f.update(new(api.RouteUpdate))
	}
	if !f.isWanted(time.Hour) {
		t.Error("the service is not wanted while a request waits")
	}
	start()
	if <-answered; !strings.HasSuffix(body, "the prompt") {
		t.Errorf("got %q", body)
	}
}

func TestIdleService_WaitEndsWithReason(t *testing.T) {
	f, _ := newIdleFixture(t, echo)
	f.server.replicaWait = 10 * time.Millisecond
	response, body := f.do("GET", chatOrigin, "", withKey)
	if response.StatusCode != http.StatusServiceUnavailable || response.Header.Get("Retry-After") == "" || !strings.Contains(body, "job 1 is pending") {
		t.Errorf("got %s, %v, %s", response.Status, response.Header, body)
	}
}

func TestIdleService_IsNotWantedByStrangersOrProbes(t *testing.T) {
	f, start := newIdleFixture(t, echo)
	for _, c := range []struct {
		path, header string
		want         int
	}{
		{"/", "Accept: */*", 401}, {"/", withKey + "x", 401}, {"/", f.bearer("bob"), 404},
		{"/.muster/endpoints", withKey, 200}, {"/health", withKey, 503}, {"/metrics", withKey, 503}, {"/ping?deep=1", withKey, 503},
	} {
		if got := f.status(chatOrigin+c.path, c.header); got != c.want || f.isWanted(0) {
			t.Errorf("%s: got %d, want %d; wanted: %t", c.path, got, c.want, f.isWanted(0))
		}
	}
	start()
	if got := f.status(chatOrigin+"/metrics", withKey); got != 200 || f.isWanted(0) {
		t.Errorf("a probe of a running service got %d; wanted: %t", got, f.isWanted(0))
	}
	f.route.ReadyPath = "/"
	start()
	if f.status(chatOrigin+"/", withKey); !f.isWanted(0) {
		t.Error("a request for the root counts as a probe")
	}
}

func TestIdleService_StaysWantedBrieflyAfterClientLeaves(t *testing.T) {
	f, _ := newIdleFixture(t, echo)
	ctx, leave := context.WithCancel(t.Context())
	f.inBackground(ctx, 1)
	f.awaitDemand(1)
	leave()
	f.awaitDemand(0)
	first, second := f.isWanted(0), f.isWanted(0)
	if !first || !second || f.isWanted(wantedTime) {
		t.Error("want the service in each report, until wantedTime has passed")
	}
}

func TestIdleService_IsWantedByStreamThatBeganEarlier(t *testing.T) {
	f := newFixture(t, hold)
	f.open("GET", chatOrigin, "", withKey)
	if f.isWanted(0) {
		t.Error("a service with a minimum is reported, which a cluster of version 1 would refuse")
	}
	f.route.StartsOnRequest = true
	f.update(new(api.RouteUpdate))
	if !f.isWanted(time.Hour) {
		t.Error("the service is not wanted during a stream")
	}
}

func TestIdleService_BoundsWaitingRequests(t *testing.T) {
	f, start := newIdleFixture(t, echo)
	var batches []<-chan int
	const size = maxWaiting / 16 // spreads the TLS handshakes
	for open := size; open <= maxWaiting; open += size {
		batches = append(batches, f.inBackground(t.Context(), size))
		f.awaitDemand(open)
	}
	if response, body := f.do("GET", chatOrigin, "", withKey); response.StatusCode != 503 || !strings.Contains(body, "too many requests") {
		t.Errorf("got %s: %s", response.Status, body)
	}
	start()
	for _, statuses := range batches {
		for range size {
			if got := <-statuses; got != 200 {
				t.Fatalf("a waiting request got %d", got)
			}
		}
	}
}

func TestIdleService_WaitEndsWithAccessOrService(t *testing.T) {
	for want, change := range map[int]func(*fixture, func()){
		401: func(f *fixture, start func()) {
			f.route.Keys = nil
			start()
		},
		503: func(f *fixture, _ func()) {
			f.route.StartsOnRequest = false
			f.update(new(api.RouteUpdate))
		},
	} {
		f, start := newIdleFixture(t, echo)
		f.server.replicaWait = time.Hour
		statuses := f.inBackground(t.Context(), 1)
		f.awaitDemand(1)
		change(f, start)
		if got := <-statuses; got != want {
			t.Errorf("got %d, want %d", got, want)
		}
	}
}
