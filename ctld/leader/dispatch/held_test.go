package dispatch

import (
	"testing"
	"time"

	"muster/api/pb"
	"muster/job"
	"muster/state"
)

// When a node reconnects, the end of a job waits for the end of its step, but not indefinitely.
func TestReport_WaitsForStepEnds(t *testing.T) {
	for _, stepReports := range []bool{true, false} {
		c := newFakeCluster(t)
		d := c.startDispatcher(1)
		n, _ := c.connect(d, "n1", "b1")
		id := c.startJob("n1")
		c.mustApply(&state.StepCreate{Job: id, Step: job.Step{Nodes: []job.NodeID{1}, Parts: []job.StepPart{{CPUs: 1}}}})
		attempt := &pb.Attempt{Job: uint32(id)}
		n.session.Receive(&pb.FromNode{Report: &pb.Report{Number: 1, Attempt: attempt, Ended: true}})
		n.session.Receive(&pb.FromNode{Report: &pb.Report{Number: 2, Attempt: attempt, Released: true}})
		want := job.Cancelled
		if stepReports {
			c.mustApply(&state.StepEnd{Job: id})
			want = job.Completed
		}
		for deadline := time.Now().Add(20 * time.Second); !c.job(id).IsTerminal(); time.Sleep(time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatal("the reports were never committed")
			}
			c.clock.Advance(time.Second)
		}
		if j := c.job(id); j.State != job.Completed || j.Attempt.Steps[0].State != want {
			t.Errorf("job is %s and its step %s, want COMPLETED and %s", j.State, j.Attempt.Steps[0].State, want)
		}
	}
}
