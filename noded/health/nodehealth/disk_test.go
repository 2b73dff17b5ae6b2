package nodehealth

import (
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"muster/internal/panics"
	"muster/noded/loop"
)

func TestDiskWatch_ReportsOnlyWriteThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		events := loop.New(panics.NewGuard(slog.New(slog.DiscardHandler)))
		var writeTime atomic.Int64
		var faults atomic.Int32
		var isFaulty atomic.Bool
		watch := DiskWatch{
			Loop:  events,
			Write: func() error { time.Sleep(time.Duration(writeTime.Load())); return nil },
			OnResult: func(err error) {
				isFaulty.Store(err != nil)
				if err != nil {
					faults.Add(1)
				}
			},
		}
		go events.Run()
		events.Go(func() { watch.Run(events.Context()) })
		defer events.Wait()
		defer events.Stop()

		writeTime.Store(int64(10 * time.Second))
		time.Sleep(10 * time.Minute)
		if faults.Load() > 0 {
			t.Error("a slow disk was reported")
		}
		writeTime.Store(0)
		time.Sleep(time.Minute)
		writeTime.Store(int64(time.Minute))
		time.Sleep(30 * time.Second)
		if !isFaulty.Load() {
			t.Error("a hung disk was not reported within 30 seconds")
		}
		writeTime.Store(0)
		time.Sleep(time.Minute)
		if isFaulty.Load() {
			t.Error("the fault has outlasted the hang")
		}
	})
}
