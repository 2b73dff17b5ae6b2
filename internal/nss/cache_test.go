package nss

import (
	"context"
	"testing"
	"time"
)

func TestCache_IsBounded(t *testing.T) {
	c := newCache(&lookups{now: time.Now, ctx: t.Context()}, time.Hour, func(_ context.Context, key int) (int, error) { return key, nil })
	for key := range maxEntries + 100 {
		if got, err := c.get(t.Context(), key, time.Minute); got != key || err != nil {
			t.Fatalf("key %d: got %d, %v", key, got, err)
		}
	}
	if len(c.entries) > maxEntries {
		t.Errorf("%d entries, want at most %d", len(c.entries), maxEntries)
	}
}
