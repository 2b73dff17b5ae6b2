package retry

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func checkJittered(t *testing.T, got, nominal time.Duration) {
	t.Helper()
	if got < nominal/2 || got >= nominal*3/2 {
		t.Errorf("waited %v, want about %v", got, nominal)
	}
}

func TestJitter(t *testing.T) {
	seen := map[time.Duration]bool{}
	for range 100 {
		d := Jitter(time.Second)
		checkJittered(t, d, time.Second)
		seen[d] = true
	}
	if len(seen) < 50 {
		t.Errorf("only %d of 100 waits differ", len(seen))
	}
	if d := Jitter(0); d != 0 {
		t.Errorf("Jitter(0) = %v", d)
	}
}

func TestBackoff_DoublesUpToMaxAndResets(t *testing.T) {
	b := Backoff{Min: time.Second, Max: 5 * time.Second}
	for _, seconds := range []time.Duration{1, 2, 4, 5, 5} {
		checkJittered(t, b.Next(), seconds*time.Second)
	}
	b.Reset()
	checkJittered(t, b.Next(), time.Second)
}

func TestWait_EndsWithContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		start := time.Now()
		if !Wait(ctx, time.Second) {
			t.Error("a short wait was interrupted")
		}
		checkJittered(t, time.Since(start), time.Second)
		if Wait(ctx, time.Hour) || time.Since(start) != time.Minute {
			t.Errorf("a long wait ended after %v, want it to fail after a minute", time.Since(start))
		}
	})
}
