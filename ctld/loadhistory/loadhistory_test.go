package loadhistory

import (
	"context"
	"errors"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	v1 "muster/api/v1"
	"muster/internal/clock"
)

func TestRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		h := New(clock.System{})
		go h.Record(t.Context(), func(context.Context) (*v1.ClusterLoad, error) {
			elapsed := time.Since(start)
			if elapsed == 2*fineStep {
				return nil, errors.New("no leader")
			}
			load := &v1.ClusterLoad{GPUs: v1.ResourceLoad{Total: 8, Unavailable: 1}, CPUs: v1.ResourceLoad{Total: 64}}
			if elapsed/fineStep%2 == 1 {
				load.GPUs.Allocated = 4
				load.GPUs.Busy = new(3.0)
			}
			return load, nil
		})

		time.Sleep(4*fineStep + time.Second)
		at := func(steps time.Duration) int64 { return start.Add(steps * fineStep).UnixMilli() }
		want := []v1.LoadSample{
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
		if len(day.Samples) != 721 || day.StepMS != coarseStep.Milliseconds() || mean.Allocated != 2 || *mean.Busy != 3 {
			t.Errorf("GPUs of the last day: got %d samples %d ms apart, the first %+v", len(day.Samples), day.StepMS, mean)
		}
	})
}

func TestClockSetBack(t *testing.T) {
	s := series{step: fineStep, span: fineSpan}
	now := time.Unix(1_000_000, 0)
	s.add(now.Add(time.Hour), &v1.ClusterLoad{})
	s.add(now, &v1.ClusterLoad{})
	if len(s.buckets) != 1 || !s.buckets[0].start.Equal(now) {
		t.Errorf("got buckets %+v, want only the new sample", s.buckets)
	}
}
