package replace_test

import (
	"slices"
	"testing"

	"muster/job"
	"muster/sched/replace"
	"muster/state"
)

func replacesStragglers(r *job.Request) { r.Recovery.OnStraggler = job.StragglerReplace }

// dropStraggler starts the replacement of a slow node, and stops the job's attempt.
func (c *cluster) dropStraggler(id job.ID, node string) {
	c.apply(&state.ReportStragglers{Run: state.RunOf(c.job(id)), Slow: []state.Straggler{{Node: c.nodeIDs(node)[0], HasReplacement: true}}})
	c.cleanUp(id)
}

func TestReplaceable(t *testing.T) {
	c := newCluster(t, newConfig(6))
	id := c.submit("train", "n[1-5]", inPlace, replacesStragglers)
	expect := func(slow string, want []job.NodeID) {
		t.Helper()
		got := replace.Replaceable(c.feed.Update(c.m.Snapshot()), c.job(id), c.nodeIDs(slow), c.now)
		if !slices.Equal(got, want) {
			t.Errorf("of %s, the nodes %v are replaceable, want %v", slow, got, want)
		}
	}
	expect("n[2-3]", c.nodeIDs("n2"))
	other := c.submit("train", "n6")
	expect("n2", nil)
	c.cancel(other)

	c.dropStraggler(id, "n2")
	c.schedule()
	c.expectJob(id, "n1 n6 n3 n4 n5")
	expect("n3", nil) // only the former straggler is idle
}

func TestChoose_StragglerReturnsAtTheDeadline(t *testing.T) {
	c := newCluster(t, newConfig(3))
	id := c.submit("train", "n[1-3]", inPlace, replacesStragglers)
	c.dropStraggler(id, "n2")
	c.schedule()
	c.expectJob(id, "n1 !n2 n3")
	c.now = c.job(id).Alloc.Recovery.Deadline
	c.schedule()
	c.expectJob(id, "n1 n2 n3")
}
