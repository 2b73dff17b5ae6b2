package rest

import (
	"testing"
	"time"
)

func TestChangeInterval_FollowsLoad(t *testing.T) {
	tests := []struct {
		clients    int
		cost, want time.Duration
	}{
		{1, time.Millisecond, minChangeInterval},
		{100, 2 * time.Millisecond, 5 * time.Second},
		{100, time.Second, maxChangeInterval},
	}
	for _, tt := range tests {
		feed := newChangeFeed(nil)
		feed.addClients(tt.clients)
		for range 500 {
			feed.charge(tt.cost)
		}
		if got := feed.interval(); (got - tt.want).Abs() > 10*time.Millisecond {
			t.Errorf("%d clients whose reads take %v: got an interval of %v, want %v", tt.clients, tt.cost, got, tt.want)
		}
	}
}
