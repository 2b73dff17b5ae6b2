package rollup

import (
	"maps"
	"testing"
	"time"

	"muster/accounting"
	"muster/job"
)

func TestGPUTimes_DivideTheUnallocatedTimeAsTheSamplesDo(t *testing.T) {
	const hour = job.Time(3600_000)
	sampled := func(from, to job.Time, gpus map[accounting.GPUUse]uint64) *accounting.Event {
		e := &accounting.Event{Kind: accounting.GPUsSampled, From: from, To: to}
		for use, n := range gpus {
			e.GPUs = append(e.GPUs, accounting.GPUTime{Use: use, MS: n * uint64(to-from)})
		}
		return e
	}
	type gpus = map[accounting.GPUUse]uint64
	for name, c := range map[string]struct {
		samples *accounting.Event
		want    gpus // in hours
	}{
		"before the upgrade":            {nil, gpus{accounting.GPUUnknown: 16}},
		"all the time":                  {sampled(hour, 3*hour, gpus{accounting.GPUKept: 2, accounting.GPUWithheld: 6}), gpus{accounting.GPUKept: 4, accounting.GPUWithheld: 12}},
		"since the upgrade":             {sampled(hour+hour/2, 3*hour, gpus{accounting.GPUStranded: 8}), gpus{accounting.GPUUnknown: 4, accounting.GPUStranded: 12}},
		"samples hit only short jobs":   {sampled(hour, 3*hour, gpus{accounting.GPUUsed: 4, accounting.GPUKept: 1, accounting.GPUWithoutDemand: 3}), gpus{accounting.GPUKept: 4, accounting.GPUWithoutDemand: 12}},
		"samples exceed the capacities": {sampled(hour, 3*hour, gpus{accounting.GPUKept: 16}), gpus{accounting.GPUKept: 16}},
	} {
		r := NewReport(Calendar{Zone: time.UTC}, hour.Unix(), (3 * hour).Unix())
		size := accounting.TRESList{}.PlusGRES("gpu", "a100", 8)
		r.Add(&accounting.Record{Event: &accounting.Event{Kind: accounting.NodeInService, Name: "n1", From: hour, To: 3 * hour, TRES: size}})
		if c.samples != nil {
			r.Add(&accounting.Record{Event: c.samples})
		}
		got := gpus{}
		for _, part := range r.GPUTimes() {
			got[part.Use] += part.MS / uint64(hour)
		}
		if !maps.Equal(got, c.want) || len(r.Events) != 1 {
			t.Errorf("%s: got %v and %d events, want %v and only that of the node", name, got, len(r.Events), c.want)
		}
	}
}
