package jobusage

import (
	"log/slog"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"muster/job"
	"muster/noded/shepherd"
)

func TestRecorder_RestoresEverySavedField(t *testing.T) {
	sample := Sample{End: time.Unix(1700000000, 5)}
	sample.GPUActivity.SM = job.Mean{Sum: 3, Weight: 1}
	fields := reflect.ValueOf(&sample).Elem()
	for i := range fields.NumField() {
		if f := fields.Field(i); f.CanFloat() {
			f.SetFloat(float64(i) + 0.1)
		} else if f.IsZero() {
			t.Fatalf("set Sample.%s in this test, and add it to Sample.Code", fields.Type().Field(i).Name)
		}
	}
	file := filepath.Join(t.TempDir(), "usage")
	key := shepherd.Key{Job: 7, Attempt: 1}
	before := NewRecorder(file, slog.Default())
	before.histories[key] = &history{Periods: []Sample{sample, sample}, Merges: 2, Latest: 3}
	before.gpus[key] = &gpuRecord{
		Devices:     map[string]*deviceRecord{"gpu0": {Measured: time.Minute, PeakMemoryMB: 9}, "gpu1": {}},
		Tasks:       map[shepherd.Key]*taskRecord{key: {Peak: job.TaskGPUUsage{MemoryMB: 9}}},
		Provisional: true,
	}
	before.Save()
	if err := before.saveHistories(sample.End, 0); err != nil {
		t.Fatal(err)
	}
	after := NewRecorder(file, slog.Default())
	if !reflect.DeepEqual(after.histories, before.histories) {
		t.Errorf("got history %+v, want %+v", after.histories[key], before.histories[key])
	}
	if !reflect.DeepEqual(after.gpus, before.gpus) {
		t.Errorf("got GPU record %+v, want %+v", after.gpus[key], before.gpus[key])
	}
}
