package partition

import (
	"testing"

	"muster/job"
)

func TestAvailableFor_KeepsASnapshotOffNodesThatWouldRunLiveCode(t *testing.T) {
	frozen := &job.Request{Batch: job.Batch{Snapshot: &job.Snapshot{}}}
	for _, c := range []struct {
		name   string
		change func(*Node)
		want   bool
	}{
		{"able", func(n *Node) { n.NewestVersion = 2 }, true},
		{"without FUSE", func(n *Node) { n.NewestVersion, n.SnapshotProblem = 2, "no /dev/fuse" }, false},
		{"of release 0.1", func(n *Node) { n.NewestVersion = 1 }, false},
	} {
		n := upNode()
		c.change(n)
		if got := n.AvailableFor(frozen); got != c.want || !n.AvailableFor(&job.Request{}) {
			t.Errorf("a node %s: available for a snapshot is %t, and for other jobs %t", c.name, got, n.AvailableFor(&job.Request{}))
		}
	}
}
