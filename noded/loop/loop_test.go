package loop

import (
	"log/slog"
	"sync/atomic"
	"testing"

	"muster/internal/panics"
	"muster/test/framework/poll"
)

func newLoop(t *testing.T) *Loop {
	l := New(panics.NewGuard(slog.New(slog.DiscardHandler)))
	t.Cleanup(l.Stop)
	return l
}

func TestCall_SurvivesPanic(t *testing.T) {
	l := newLoop(t)
	go l.Run()
	if l.Call(t.Context(), func() { panic("planted") }) {
		t.Error("Call reported success after a panic")
	}
	if !l.Call(t.Context(), func() {}) {
		t.Error("the next Call failed")
	}
}

func TestRunWorker_IsBounded(t *testing.T) {
	l := newLoop(t)
	var started atomic.Int32
	release := make(chan struct{})
	for range 2 * maxWorkers {
		l.RunWorker(t.Context(), func() {
			started.Add(1)
			<-release
		})
	}
	poll.Until(t, "busy workers", func() bool { return started.Load() >= maxWorkers })
	if n := started.Load(); n != maxWorkers {
		t.Errorf("%d functions run at once, want %d", n, maxWorkers)
	}
	close(release)
	l.Wait()
}

func TestWait_UnblocksPosts(t *testing.T) {
	l := newLoop(t)
	l.Go(func() {
		for range 2 * queueSize {
			l.Post(t.Context(), func() { t.Error("a function ran without Run") })
		}
	})
	l.Wait()
}
