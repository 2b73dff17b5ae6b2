package gpumeter

import (
	"reflect"
	"testing"

	"muster/accounting"
	"muster/job"
	"muster/state"
)

var twoKept = []accounting.GPUTime{{Use: accounting.GPUKept, By: accounting.GPUParty{Job: 7}, MS: 2000}}

func kept(from, to job.Time) *state.RecordGPUTime {
	return &state.RecordGPUTime{From: from, To: to, Times: []accounting.GPUTime{{Use: accounting.GPUKept, By: accounting.GPUParty{Job: 7}, MS: 2 * uint64(to-from)}}}
}

func TestInterval_RecordsOnceInFiveMinutes(t *testing.T) {
	var v interval
	var got []*state.RecordGPUTime
	const start = recordInterval + 61_000
	for now := start; now < 3*recordInterval+5000; now += 5000 {
		if record := v.add(twoKept, now); record != nil {
			got = append(got, record)
		}
	}
	if want := []*state.RecordGPUTime{kept(start, 2*recordInterval), kept(2*recordInterval, 3*recordInterval)}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestInterval_LeavesAStallUnknown(t *testing.T) {
	var v interval
	v.add(twoKept, recordInterval)
	got := v.add(twoKept, 12*recordInterval+60_000)
	if want := kept(recordInterval, recordInterval.Add(maxSampleAge)); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if got := v.until(12*recordInterval + 60_000); len(got) != 0 {
		t.Errorf("the sample from before the stall counts after it: %+v", got)
	}
}

func TestInterval_RecordsNothingWithoutGPUs(t *testing.T) {
	var v interval
	v.add(nil, recordInterval)
	if got := v.add(nil, 2*recordInterval); got != nil {
		t.Errorf("got %+v", got)
	}
}
