package httpauth

import (
	"testing"
	"time"
)

func TestLimiter_Rate(t *testing.T) {
	l := newLimiter(10, 5)
	start := time.Now()
	for _, c := range []struct {
		client string
		after  time.Duration
		want   int
	}{
		{"alice", 0, 5},
		{"bob", 0, 5},
		{"alice", 300 * time.Millisecond, 3},
		{"alice", time.Minute, 5},
	} {
		got := 0
		for l.allow(c.client, start.Add(c.after)) {
			got++
		}
		if got != c.want {
			t.Errorf("%s after %v: %d requests were admitted, want %d", c.client, c.after, got, c.want)
		}
	}
	if l.clients["bob"] != nil {
		t.Error("an idle client was not forgotten")
	}
}

func TestLimiter_OpenRequests(t *testing.T) {
	l := newLimiter(userRate, userBurst)
	now := time.Now()
	var release func()
	for range maxOpenRequests {
		release, _ = l.acquire("alice", now)
	}
	now = now.Add(time.Hour)
	if l.allow("alice", now) {
		t.Error("a request beyond the limit was admitted")
	}
	release()
	if !l.allow("alice", now) {
		t.Error("a request was refused after another had ended")
	}
}
