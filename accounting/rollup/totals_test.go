package rollup

import (
	"testing"
	"time"

	"muster/accounting"
	"muster/job"
)

func TestGPUTime_FallsInThePeriodOfItsUse(t *testing.T) {
	const hour = 3600
	// Four GPUs for ten hours.
	even := &job.GPUUsage{GPUs: 4, MeasuredMS: 40 * hour * 1000, UsedMS: 20 * hour * 1000, IdleMS: 10 * hour * 1000}
	stopped := &job.GPUUsage{GPUs: 4, MeasuredMS: 40 * hour * 1000, UsedMS: 32 * hour * 1000, IdleMS: 8 * hour * 1000, StillIdleGPUs: 4, StillIdleMS: 8 * hour * 1000}
	for _, tt := range []struct {
		name        string
		flags       job.Flag
		resized     job.Time
		usage       *job.GPUUsage
		first, last GPUTime // the first and the last hour
	}{
		{"idle now and then", 0, 0, even, GPUTime{4 * hour, 2 * hour, hour}, GPUTime{4 * hour, 2 * hour, hour}},
		{"idle for the last two hours", 0, 0, stopped, GPUTime{4 * hour, 4 * hour, 0}, GPUTime{4 * hour, 0, 4 * hour}},
		{"not measured", 0, 0, nil, GPUTime{}, GPUTime{}},
		{"earlier size, whose readings the last record repeats", job.Resizing, 0, even, GPUTime{}, GPUTime{}},
		{"last size", 0, 10 * hour * 1000, even, GPUTime{4 * hour, 2 * hour, hour}, GPUTime{4 * hour, 2 * hour, hour}},
	} {
		j := &job.Job{State: job.Completed, Flags: tt.flags, Owner: &job.Owner{}, Request: &job.Request{}}
		j.Times = job.Times{Start: hour * 1000, Resized: tt.resized, End: 11 * hour * 1000}
		j.Alloc = &job.Allocation{Nodes: []job.Share{{Released: true, GRES: []job.GRESShare{{Name: "gpu", Count: 4}}}}, GPUUsage: tt.usage}
		calendar := Calendar{Zone: time.UTC}
		batch := NewBatch(calendar)
		batch.Add(&accounting.Record{Job: j})
		for start, want := range map[int64]GPUTime{hour: tt.first, 10 * hour: tt.last} {
			report := NewReport(calendar, start, start+hour)
			report.Add(&accounting.Record{Job: j})
			direct, rolledUp := report.TotalsFor(KeyFor(j, j.Period(0))).GPUs, batch.totalsFor(Slot{Hour, start, KeyFor(j, j.Period(0))}).GPUs
			if direct != want || rolledUp != want {
				t.Errorf("%s, hour %d: got %v, and %v once rolled up; want %v", tt.name, start/hour, direct, rolledUp, want)
			}
		}
	}
}
