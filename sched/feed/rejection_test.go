package feed

import (
	"testing"

	"pgregory.net/rapid"

	"muster/job"
	"muster/state"
)

func TestRejectedJob_TriesAnotherNodeOrWaits(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := newCluster(t)
		r := job.Request{Name: "j", Partitions: []string{"main"}}
		isPinned := rapid.Bool().Draw(t, "pinned")
		if isPinned {
			r.Placement.Nodes = []string{c.m.Snapshot().Node(1).Name}
		}
		id := c.do(&state.Submit{Jobs: []state.NewJob{{Owner: job.Owner{UID: 1000, User: "alice"}, Request: r, Priority: 1}}}).Jobs[0]
		c.cycle()
		first := c.m.Snapshot().Job(id).Alloc.Nodes[0].Name
		c.must(&state.AttemptReport{Job: id, Node: first, Failed: true, NodeFault: true, Rejected: true, Released: true})
		c.cycle()
		j := c.m.Snapshot().Job(id)
		if isPinned {
			if j.State != job.Pending {
				t.Fatalf("the job is %v at once, want it to wait for %s", j.State, first)
			}
			c.now = j.Rejections.AvoidUntil
			c.must(&state.Tick{})
			c.cycle()
			j = c.m.Snapshot().Job(id)
		}
		if j.State != job.Running || (j.Alloc.Nodes[0].Name == first) != isPinned {
			t.Fatalf("after a rejection by %s, the job is %v with %+v", first, j.State, j.Alloc)
		}
	})
}
