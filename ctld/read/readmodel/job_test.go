package readmodel

import (
	"slices"
	"testing"

	"muster/api"
	"muster/job"
)

func TestShapeOf_KeepsRankOrder(t *testing.T) {
	shape := shapeOf(&job.Request{Size: job.Size{Tasks: 6}}, &job.Allocation{Nodes: []job.Share{
		{Name: "n9", CPUs: 4, Tasks: 2}, {Name: "n2", CPUs: 4, Tasks: 2}, {Name: "n3", CPUs: 4, Tasks: 1},
		{Name: "n4", CPUs: 2, Tasks: 1}, {Name: "n5", CPUs: 2, Tasks: 1, Spare: true},
	}})
	want := []api.NodeRun{{Nodes: "n[9,2]", CPUs: 4, Tasks: 2}, {Nodes: "n3", CPUs: 4, Tasks: 1}, {Nodes: "n4", CPUs: 2, Tasks: 1}}
	if !slices.Equal(shape.Workers, want) || shape.Spares != "n5" {
		t.Errorf("got %+v, want the workers %v", shape, want)
	}
}
