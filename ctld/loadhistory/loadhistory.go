// Package loadhistory keeps a day of cluster-wide load samples in a controller's memory, for the chart of
// the overview. The samples are not replicated, and a restart discards them.
package loadhistory

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"

	v1 "muster/api/v1"
	"muster/internal/clock"
)

// The history has two resolutions.
const (
	fineStep   = 10 * time.Second
	fineSpan   = time.Hour
	coarseStep = 2 * time.Minute
	coarseSpan = 24 * time.Hour
)

// History is safe for concurrent use.
type History struct {
	clock clock.Clock

	mu     sync.Mutex
	fine   series
	coarse series
}

// New returns an empty history.
func New(c clock.Clock) *History {
	return &History{clock: c, fine: series{step: fineStep, span: fineSpan}, coarse: series{step: coarseStep, span: coarseSpan}}
}

// Record calls measure at the start of each fine step until ctx is canceled. An error leaves a gap.
func (h *History) Record(ctx context.Context, measure func(context.Context) (*v1.ClusterLoad, error)) {
	for {
		now := h.clock.Now()
		next := now.Truncate(fineStep).Add(fineStep)
		select {
		case <-ctx.Done():
			return
		case <-h.clock.After(next.Sub(now)):
		}
		measureCtx, cancel := context.WithTimeout(ctx, fineStep/2)
		load, err := measure(measureCtx)
		cancel()
		if err == nil {
			h.add(next, load)
		}
	}
}

func (h *History) add(at time.Time, load *v1.ClusterLoad) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.fine.add(at, load)
	h.coarse.add(at, load)
}

// Read returns the samples of "gpu" or "cpu" during the last span, at the finest resolution that has all
// of them.
func (h *History) Read(resource string, span time.Duration) v1.LoadHistory {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := h.clock.Now()
	source := &h.fine
	isOld := len(h.coarse.buckets) > 0 && now.Sub(h.coarse.buckets[0].start) > fineSpan
	if span > fineSpan && isOld {
		source = &h.coarse
	}
	history := v1.LoadHistory{Resource: resource, StepMS: source.step.Milliseconds(), Samples: []v1.LoadSample{}}
	for _, b := range source.buckets {
		if now.Sub(b.start) > span {
			continue
		}
		sum := b.gpus
		if resource == "cpu" {
			sum = b.cpus
		}
		history.Samples = append(history.Samples, sum.mean(b.start))
	}
	return history
}

// series holds the buckets of one resolution, oldest first.
type series struct {
	step, span time.Duration
	buckets    []bucket
}

type bucket struct {
	start      time.Time
	gpus, cpus loadSum
}

func (s *series) add(at time.Time, load *v1.ClusterLoad) {
	start := at.Truncate(s.step)
	// Buckets lie in the future after the wall clock has been set back.
	s.buckets = slices.DeleteFunc(s.buckets, func(b bucket) bool { return b.start.After(start) || start.Sub(b.start) > s.span })
	if len(s.buckets) == 0 || s.buckets[len(s.buckets)-1].start.Before(start) {
		s.buckets = append(s.buckets, bucket{start: start})
	}
	last := &s.buckets[len(s.buckets)-1]
	last.gpus.add(&load.GPUs)
	last.cpus.add(&load.CPUs)
}

// loadSum adds up the samples of one resource in a bucket.
type loadSum struct {
	samples, busySamples       int
	inService, allocated, busy float64
}

func (s *loadSum) add(load *v1.ResourceLoad) {
	s.samples++
	s.inService += load.Total - load.Unavailable
	s.allocated += load.Allocated
	if load.Busy != nil {
		s.busySamples++
		s.busy += *load.Busy
	}
}

func (s loadSum) mean(at time.Time) v1.LoadSample {
	sample := v1.LoadSample{Time: at.UnixMilli(), InService: divide(s.inService, s.samples), Allocated: divide(s.allocated, s.samples)}
	if s.busySamples > 0 {
		sample.Busy = new(divide(s.busy, s.busySamples))
	}
	return sample
}

// divide rounds to two decimals, which keeps the JSON short.
func divide(sum float64, n int) float64 { return math.Round(100*sum/float64(n)) / 100 }
