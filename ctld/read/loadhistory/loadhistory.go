// Package loadhistory keeps a day of cluster-wide load samples for the chart of the overview. The samples
// are telemetry, and so stay out of Raft. Each controller takes its own, saves them in a file, and fills its
// gaps from the other controllers.
package loadhistory

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math"
	"os"
	"slices"
	"sync"
	"time"

	"muster/api/pages"
	v1 "muster/api/v1"
	"muster/internal/atomicfile"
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

// Sources supplies the samples of a History.
type Sources struct {
	// Measure returns the current load. An error leaves a gap.
	Measure func(context.Context) (*pages.ClusterLoad, error)
	// Peers returns the result of Export on the other controllers, and whether all of them have answered.
	Peers func(context.Context) (exports [][]byte, isComplete bool)
	File  string // keeps the samples across a restart
}

// maxFillTries is how often the other controllers are asked for one gap while some of them do not answer.
const maxFillTries = 6

// Record takes a sample at the start of each fine step until ctx is canceled. It saves the samples in each
// coarse step and before it returns.
func (h *History) Record(ctx context.Context, from Sources, log *slog.Logger) {
	if err := h.load(from.File); err != nil {
		log.Warn("failed to read the history of the cluster's load", "err", err)
	}
	save := func() {
		if err := atomicfile.Write(from.File, h.Export(), 0o600); err != nil {
			log.Warn("failed to save the history of the cluster's load", "err", err)
		}
	}
	defer save()
	fillTries := maxFillTries
	var sampled time.Time
	for {
		if fillTries > 0 {
			fillTries--
			if h.fill(ctx, from, log) && !sampled.IsZero() { // before the first sample, the gap is still growing
				fillTries = 0
			}
		}
		now := h.clock.Now()
		next := now.Truncate(fineStep).Add(fineStep)
		select {
		case <-ctx.Done():
			return
		case <-h.clock.After(next.Sub(now)):
		}
		measureCtx, cancel := context.WithTimeout(ctx, fineStep/2)
		load, err := from.Measure(measureCtx)
		cancel()
		if err != nil {
			log.Debug("failed to sample the cluster's load", "err", err)
			continue
		}
		h.add(next, load)
		if next.Sub(sampled) > fineStep {
			fillTries = maxFillTries
		}
		sampled = next
		if next.Truncate(coarseStep).Equal(next) {
			save()
		}
	}
}

func (h *History) load(file string) error {
	data, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return h.merge(data)
}

// fill merges the samples of the other controllers, and reports whether all of them have answered.
func (h *History) fill(ctx context.Context, from Sources, log *slog.Logger) bool {
	ctx, cancel := context.WithTimeout(ctx, fineStep/4)
	defer cancel()
	exports, isComplete := from.Peers(ctx)
	for _, data := range exports {
		if err := h.merge(data); err != nil {
			log.Warn("failed to read another controller's history of the cluster's load", "err", err)
		}
	}
	return isComplete
}

// export is the encoded form of a History.
type export struct{ Fine, Coarse []bucket }

// Export encodes all samples.
func (h *History) Export() []byte {
	h.mu.Lock()
	defer h.mu.Unlock()
	data, _ := json.Marshal(export{Fine: h.fine.buckets, Coarse: h.coarse.buckets}) // the numbers are finite
	return data
}

// merge adds the samples of an Export that h lacks.
func (h *History) merge(data []byte) error {
	var other export
	if err := json.Unmarshal(data, &other); err != nil {
		return fmt.Errorf("decode samples: %w", err)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.fine.merge(other.Fine, h.clock.Now())
	h.coarse.merge(other.Coarse, h.clock.Now())
	return nil
}

func (h *History) add(at time.Time, load *pages.ClusterLoad) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.fine.add(at, load)
	h.coarse.add(at, load)
}

// Read returns the samples of "gpu" or "cpu" during the last span, at the finest resolution that has all
// of them.
func (h *History) Read(resource string, span time.Duration) pages.LoadHistory {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := h.clock.Now()
	source := &h.fine
	isOld := len(h.coarse.buckets) > 0 && now.Sub(h.coarse.buckets[0].Start) > fineSpan
	if span > fineSpan && isOld {
		source = &h.coarse
	}
	history := pages.LoadHistory{Resource: resource, Step: v1.Seconds(source.step.Seconds()), Samples: []pages.LoadSample{}}
	for _, b := range source.buckets {
		if now.Sub(b.Start) > span {
			continue
		}
		sum := b.GPUs
		if resource == "cpu" {
			sum = b.CPUs
		}
		history.Samples = append(history.Samples, sum.mean(b.Start))
	}
	return history
}

// series holds the buckets of one resolution, oldest first.
type series struct {
	step, span time.Duration
	buckets    []bucket
}

type bucket struct {
	Start      time.Time
	GPUs, CPUs loadSum
}

func (s *series) add(at time.Time, load *pages.ClusterLoad) {
	start := at.Truncate(s.step)
	// Buckets lie in the future after the wall clock has been set back.
	s.buckets = slices.DeleteFunc(s.buckets, func(b bucket) bool { return b.Start.After(start) || start.Sub(b.Start) > s.span })
	if len(s.buckets) == 0 || s.buckets[len(s.buckets)-1].Start.Before(start) {
		s.buckets = append(s.buckets, bucket{Start: start})
	}
	last := &s.buckets[len(s.buckets)-1]
	last.GPUs.add(&load.GPUs)
	last.CPUs.add(&load.CPUs)
}

// merge adds the buckets that lie within the span before now. Of two buckets for the same time, it keeps the
// one with more samples.
func (s *series) merge(buckets []bucket, now time.Time) {
	for _, b := range buckets {
		if b.GPUs.Samples <= 0 || b.CPUs.Samples <= 0 || b.Start.After(now) || now.Sub(b.Start) > s.span {
			continue
		}
		at, found := slices.BinarySearchFunc(s.buckets, b.Start, func(own bucket, t time.Time) int { return own.Start.Compare(t) })
		if !found {
			s.buckets = slices.Insert(s.buckets, at, b)
		} else if b.GPUs.Samples > s.buckets[at].GPUs.Samples {
			s.buckets[at] = b
		}
	}
}

// loadSum adds up the samples of one resource in a bucket.
type loadSum struct {
	Samples, BusySamples       int
	InService, Allocated, Busy float64
}

func (s *loadSum) add(load *pages.ResourceLoad) {
	s.Samples++
	s.InService += load.Total - load.Unavailable
	s.Allocated += load.Allocated
	if load.Busy != nil {
		s.BusySamples++
		s.Busy += *load.Busy
	}
}

func (s loadSum) mean(at time.Time) pages.LoadSample {
	sample := pages.LoadSample{Time: v1.Time{Time: at}, InService: divide(s.InService, s.Samples), Allocated: divide(s.Allocated, s.Samples)}
	if s.BusySamples > 0 {
		sample.Busy = new(divide(s.Busy, s.BusySamples))
	}
	return sample
}

// divide rounds to two decimals, which keeps the JSON short.
func divide(sum float64, n int) float64 { return math.Round(100*sum/float64(n)) / 100 }
