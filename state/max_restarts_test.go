package state

import (
	"testing"

	"muster/job"
)

func TestMaxRestartsLimitsRequeues(t *testing.T) {
	h := newHarness(t)
	id := h.submit(func(n *NewJob) {
		n.Request.Recovery = job.RecoveryOptions{OnNodeFail: job.NodeFailRequeue, MaxRestarts: new(uint32(1))}
	})
	for _, attempt := range []struct {
		failed string
		want   job.State
	}{{"n2", job.Pending}, {"n3", job.NodeFail}} {
		h.now += 600_000
		h.start(id, "n1", attempt.failed)
		h.lose(h.node(attempt.failed).ID)
		h.must(&AttemptReport{Job: id, Attempt: h.job(id).Attempt.Number, Node: "n1", Released: true, At: h.now})
		if got := h.job(id).State; got != attempt.want {
			t.Fatalf("after the failure of %s: state %v, want %v", attempt.failed, got, attempt.want)
		}
	}
}
