package loadhistory

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"muster/api/pages"
	v1 "muster/api/v1"
	"muster/internal/clock"
)

func TestRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		h := New(clock.System{})
		defer record(t, h, filepath.Join(t.TempDir(), "load"), nil, func(context.Context) (*pages.ClusterLoad, error) {
			elapsed := time.Since(start)
			if elapsed == 2*fineStep {
				return nil, errors.New("no leader")
			}
			load := &pages.ClusterLoad{GPUs: pages.ResourceLoad{Total: 8, Unavailable: 1}, CPUs: pages.ResourceLoad{Total: 64}}
			if elapsed/fineStep%2 == 1 {
				load.GPUs.Allocated = 4
				load.GPUs.Busy = new(3.0)
			}
			return load, nil
		})()

		time.Sleep(4*fineStep + time.Second)
		at := func(steps time.Duration) v1.Time { return v1.Time{Time: start.Add(steps * fineStep)} }
		want := []pages.LoadSample{
			{Time: at(1), InService: 7, Allocated: 4, Busy: new(3.0)},
			{Time: at(3), InService: 7, Allocated: 4, Busy: new(3.0)},
			{Time: at(4), InService: 7},
		}
		if got := h.Read("gpu", coarseSpan); !reflect.DeepEqual(got.Samples, want) {
			t.Errorf("young history: got %+v, want %+v", got.Samples, want)
		}

		time.Sleep(coarseSpan + time.Hour)
		if got := h.Read("cpu", fineSpan); len(got.Samples) != 360 || got.Samples[0].InService != 64 {
			t.Errorf("CPUs of the last hour: got %d samples, the first %+v", len(got.Samples), got.Samples[0])
		}
		day := h.Read("gpu", 2*coarseSpan)
		mean := day.Samples[0]
		if len(day.Samples) != 721 || day.Step.Duration() != coarseStep || mean.Allocated != 2 || *mean.Busy != 3 {
			t.Errorf("GPUs of the last day: got %d samples %g s apart, the first %+v", len(day.Samples), day.Step, mean)
		}
	})
}

func TestClockSetBack(t *testing.T) {
	s := series{step: fineStep, span: fineSpan}
	now := time.Unix(1_000_000, 0)
	s.add(now.Add(time.Hour), &pages.ClusterLoad{})
	s.add(now, &pages.ClusterLoad{})
	if len(s.buckets) != 1 || !s.buckets[0].Start.Equal(now) {
		t.Errorf("got buckets %+v, want only the new sample", s.buckets)
	}
}

// record runs h.Record, with peer as the other controller unless it is nil, until stop is called.
func record(t *testing.T, h *History, file string, peer *History, measure func(context.Context) (*pages.ClusterLoad, error)) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	peers := func(context.Context) ([][]byte, bool) {
		if peer == nil {
			return nil, true
		}
		return [][]byte{peer.Export()}, true
	}
	go func() {
		defer close(done)
		h.Record(ctx, Sources{Measure: measure, Peers: peers, File: file}, slog.New(slog.DiscardHandler))
	}()
	return func() {
		cancel()
		<-done
	}
}

func TestRecord_SurvivesRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		measure := func(context.Context) (*pages.ClusterLoad, error) {
			return &pages.ClusterLoad{GPUs: pages.ResourceLoad{Total: 8}}, nil
		}
		file := filepath.Join(t.TempDir(), "load")
		peer := New(clock.System{})
		defer record(t, peer, file+".peer", nil, measure)()
		// run starts a controller, lets it take three samples, and returns how many it has.
		run := func(peer *History) int {
			h := New(clock.System{})
			defer record(t, h, file, peer, measure)()
			time.Sleep(3 * fineStep)
			return len(h.Read("gpu", fineSpan).Samples)
		}
		time.Sleep(time.Second)
		run(nil)
		time.Sleep(10 * fineStep)
		if got := run(nil); got != 6 {
			t.Errorf("alone: got %d samples, want those of both runs", got)
		}
		if got := run(peer); got != 19 {
			t.Errorf("with a peer: got %d samples, want 19, without the gap", got)
		}
		if err := os.WriteFile(file, []byte("{damaged"), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := run(peer); got != 22 {
			t.Errorf("with a damaged file: got %d samples, want the peer's 22", got)
		}
	})
}
