package state

import (
	"reflect"
	"testing"

	"muster/accounting"
)

func TestRecordGPUTime_SendsOnlyPastIntervalsToTheLedger(t *testing.T) {
	h := newHarness(t)
	from := h.now
	h.now += 60_000
	times := []accounting.GPUTime{{Use: accounting.GPUKept, By: accounting.GPUParty{Job: 7}, MS: 120_000}}
	h.mustFail(Invalid, &RecordGPUTime{To: from, Times: times})
	h.mustFail(Invalid, &RecordGPUTime{From: from, To: from, Times: times})
	h.mustFail(Invalid, &RecordGPUTime{From: from, To: from + 3_600_000, Times: times})
	h.must(&RecordGPUTime{From: from, To: from + 60_000, Times: times})

	var got []accounting.Event
	for _, r := range h.m.Snapshot().Outbox(0) {
		if r.Event != nil && r.Event.Kind == accounting.GPUsSampled {
			got = append(got, *r.Event)
		}
	}
	if len(got) != 1 || got[0].From != from || got[0].To != from+60_000 || !reflect.DeepEqual(got[0].GPUs, times) {
		t.Errorf("the ledger gets %+v, want one minute with %+v", got, times)
	}
}
