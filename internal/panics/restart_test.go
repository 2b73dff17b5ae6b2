package panics

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"
)

func TestRestart_BacksOffUntilCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := NewGuard(slog.New(slog.DiscardHandler))
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		g.Restart(ctx, "loop", func(context.Context) { panic("always") })
		if n := g.Count(); n < 14 || n > 30 { // with the longest and the shortest waits that the jitter allows
			t.Errorf("%d panics in a minute, want 14 to 30", n)
		}
	})
}
