package sched

import (
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"muster/job"
)

func TestDifferencesLeadFromOnePlanToTheNext(t *testing.T) {
	draw := func(t *rapid.T) (list []Diagnosis, table map[job.ID]Diagnosis) {
		table = map[job.ID]Diagnosis{}
		for _, id := range rapid.SliceOfDistinct(rapid.IntRange(1, 12), rapid.ID).Draw(t, "jobs") {
			v := Diagnosis{Job: job.ID(id), Reasons: []job.PendingReason{{Reason: job.ReasonResources, Detail: "few"}}}
			switch rapid.IntRange(0, 5).Draw(t, "difference") {
			case 1:
				v.Planned = 1
			case 2:
				v.Nodes = []job.NodeID{1}
			case 3:
				v.Reasons[0].Detail = "none"
			}
			list, table[v.Job] = append(list, v), v
		}
		return list, table
	}
	rapid.Check(t, func(t *rapid.T) {
		old, table := draw(t)
		now, want := draw(t)
		changed, gone := Differences(old, now)
		for _, v := range changed {
			if reflect.DeepEqual(table[v.Job], v) {
				t.Fatalf("job %d has not changed", v.Job)
			}
			table[v.Job] = v
		}
		for _, id := range gone {
			delete(table, id)
		}
		if !reflect.DeepEqual(table, want) {
			t.Fatalf("%v\nwant %v", table, want)
		}
	})
}
