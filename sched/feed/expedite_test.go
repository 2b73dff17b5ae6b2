package feed

import (
	"testing"

	"pgregory.net/rapid"

	"muster/job"
	"muster/state"
)

// TestExpeditedJob_KeepsNodesDuringCleanup checks that a waiting job does not take the idle node that an
// expedited job needs once it is cleaned up, whatever their priorities.
func TestExpeditedJob_KeepsNodesDuringCleanup(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := newCluster(t)
		submit := func(nodes uint32, expedite bool) job.ID {
			r := job.Request{Name: "j", Partitions: []string{"main"}, Requeue: true, Expedite: expedite}
			r.Size.MinNodes = nodes
			r.Size.MaxNodes = nodes
			r.Placement.Sharing = job.Exclusive
			n := state.NewJob{Owner: job.Owner{UID: 1000, User: "alice"}, Request: r, Priority: rapid.Uint32Range(1, 9).Draw(t, "priority")}
			return c.do(&state.Submit{Jobs: []state.NewJob{n}}).Jobs[0]
		}
		train := submit(2, true)
		c.cycle()
		shares := c.m.Snapshot().Job(train).Alloc.Nodes
		c.must(&state.NodeUnresponsive{Nodes: []job.NodeID{shares[1].Node}, Down: true})
		other := submit(1, false)
		c.cycle()
		if got := c.m.Snapshot().Job(other).State; got != job.Pending {
			t.Fatalf("the other job is %v during the cleanup, want PENDING", got)
		}

		c.must(&state.AttemptReport{Job: train, Node: shares[0].Name, BootID: "boot", Released: true, At: c.now})
		c.cycle()
		if j := c.m.Snapshot().Job(train); j.State != job.Running || j.Attempt.Number != 1 {
			t.Fatalf("the expedited job is %v in attempt %d, want RUNNING in attempt 1", j.State, j.Attempt.Number)
		}
	})
}
