package flowcontrol

import (
	"context"
	"errors"
	"testing"
	"time"

	"muster/api"
	"muster/internal/clock"
)

// A lone user is not limited. While another user is active, the first is held to maxInFlight and
// the second does not wait.
func TestLimiter_LimitsOnlyUnderContention(t *testing.T) {
	clk := clock.NewFake(time.Unix(1_000_000, 0))
	limiter := New(clk)
	acquire := func(ctx context.Context, uid uint32) (func(), error) {
		t.Helper()
		return limiter.Acquire(ctx, Client{UID: uid})
	}
	canceled, cancel := context.WithCancel(context.Background())
	cancel()
	var releases []func()
	for range 3 * maxInFlight {
		done, err := acquire(canceled, 1) // with a canceled context, Acquire fails instead of waiting
		if err != nil {
			t.Fatalf("lone user with %d writes in flight: %v", len(releases), err)
		}
		releases = append(releases, done)
	}
	other, err := acquire(canceled, 2)
	if err != nil {
		t.Fatalf("second user: %v", err)
	}
	if _, err := acquire(canceled, 1); !errors.Is(err, context.Canceled) {
		t.Errorf("user over the limit: got %v, want the write to wait", err)
	}
	other()
	for _, done := range releases[maxInFlight-1:] {
		done()
	}
	releases = releases[:maxInFlight-1]
	done, err := acquire(canceled, 1)
	if err != nil {
		t.Fatalf("user below the limit: %v", err)
	}
	releases = append(releases, done)

	results := make(chan func())
	go func() {
		done, err := limiter.Acquire(context.Background(), Client{UID: 1})
		if err != nil {
			t.Error(err)
		}
		results <- done
	}()
	for waits := 0; waits == 0; { // spin until the write is queued
		limiter.mu.Lock()
		waits = len(limiter.users[1].queues)
		limiter.mu.Unlock()
	}
	releases[0]()
	releases[0] = <-results
	clk.Advance(2 * activityWindow)
	for range 2 * maxInFlight {
		done, err := acquire(canceled, 1)
		if err != nil {
			t.Fatalf("user alone again: %v", err)
		}
		releases = append(releases, done)
	}
	for _, done := range releases {
		done()
	}
	if len(limiter.users) != 0 {
		t.Errorf("%d idle users are still tracked", len(limiter.users))
	}
}

// A full queue rejects only its own user's writes.
func TestLimiter_FullQueueRejectsOnlyItsUser(t *testing.T) {
	limiter := New(clock.NewFake(time.Unix(1_000_000, 0)))
	canceled, cancel := context.WithCancel(context.Background())
	cancel()
	for range maxInFlight {
		if _, err := limiter.Acquire(canceled, Client{UID: 1}); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := limiter.Acquire(canceled, Client{UID: 2}); err != nil {
		t.Fatal(err)
	}
	limiter.users[1].queues = []*hostQueue{{waiting: make([]chan struct{}, maxQueued)}}
	var refused *api.Error
	if _, err := limiter.Acquire(canceled, Client{UID: 1}); !errors.As(err, &refused) || refused.Kind != api.ErrBusy {
		t.Errorf("full queue: got %v, want ErrBusy", err)
	}
	if _, err := limiter.Acquire(canceled, Client{UID: 2}); err != nil {
		t.Errorf("another user: %v", err)
	}
}

// A flood that a node sends in a user's name does not delay that user's write from another host.
func TestLimiter_RoundRobinBetweenHosts(t *testing.T) {
	limiter := New(clock.NewFake(time.Unix(1_000_000, 0)))
	node := Client{1, "n1"}
	login := Client{1, "login"}
	var releases []func()
	acquire := func(client Client) {
		t.Helper()
		done, err := limiter.Acquire(t.Context(), client)
		if err != nil {
			t.Fatal(err)
		}
		releases = append(releases, done)
	}
	acquire(login)
	for range maxInFlight - 1 {
		acquire(node)
	}
	results := make(chan Client, 101)
	enqueue := func(client Client) { // returns once the write is queued
		queued := func() (n int) {
			limiter.mu.Lock()
			defer limiter.mu.Unlock()
			for _, l := range limiter.users[1].queues {
				n += len(l.waiting)
			}
			return n
		}
		before := queued()
		go func() {
			if _, err := limiter.Acquire(t.Context(), client); err == nil {
				results <- client
			}
		}()
		for queued() == before {
			time.Sleep(10 * time.Microsecond)
		}
	}
	for range 100 {
		enqueue(node)
	}
	enqueue(login)
	releases[0]()
	releases[1]()
	if first, second := <-results, <-results; first != login && second != login {
		t.Errorf("admitted %v and %v, want the write from %s among them", first, second, login.Host)
	}
}
