package partition

import (
	"testing"

	"muster/job"
)

// A request is raised to the partition's MinNodes unless its maximum is lower.
func TestGrowsToMinNodes(t *testing.T) {
	for _, c := range []struct {
		size  job.Size
		named int
		want  bool
	}{
		{job.Size{}, 0, true},
		{job.Size{Tasks: 1}, 0, true},
		{job.Size{MinNodes: 1, MaxNodes: 3}, 0, true},
		{job.Size{MinNodes: 1, MaxNodes: 1}, 0, false},
		{job.Size{MinNodes: 2, MaxNodes: 2}, 0, false},
		{job.Size{NodeCounts: []uint32{1, 4}}, 0, false},
		{job.Size{}, 1, true},
		{job.Size{}, 2, false},
	} {
		r := &job.Request{Size: c.size}
		r.Placement.Nodes = []string{"n1", "n2"}[:c.named]
		if got := GrowsToMinNodes(r, 2); got != c.want {
			t.Errorf("%+v with %d named: %v, want %v", c.size, c.named, got, c.want)
		}
	}
}
