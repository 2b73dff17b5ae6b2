package format

import (
	"bytes"
	"slices"
	"testing"

	"muster/api"
	"muster/job"
)

func TestStepOrder(t *testing.T) {
	row := func(id job.ID, partition string, step job.StepID, name string) *AcctRow {
		return &AcctRow{Job: &api.JobRecord{ID: id, Partition: partition}, Step: &job.Step{ID: step, Name: name}}
	}
	for keys, want := range map[string]string{"": "a,b,ab,c,", "j": "a,ab,b,c,", "-j": "c,b,ab,a,", "-P,-i": "c,ab,b,a,", "-,j": "a,ab,b,c,"} {
		rows := []*AcctRow{row(1, "q", 0, "c"), row(3, "p", 0, "ab"), row(2, "p", job.BatchStep, "b"), row(2, "p", 7, "a")}
		order, skipped := ParseStepOrder(keys + ",x")
		slices.SortFunc(rows, func(a, b *AcctRow) int {
			return bytes.Compare(order.AppendKey(nil, nil, a), order.AppendKey(nil, nil, b))
		})
		got := ""
		for _, r := range rows {
			got += r.Step.Name + ","
		}
		if got != want || skipped != "x" {
			t.Errorf("%q: got %s and skipped %q, want %s and x", keys, got, skipped, want)
		}
	}
}
