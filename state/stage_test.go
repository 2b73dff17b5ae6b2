package state

import (
	"testing"

	"muster/conf/settings"
	"muster/job"
)

// A job with stage-in leaves CONFIGURING, and its time limit starts, when its last node has staged
// the data.
func TestStageIn_DelaysStart(t *testing.T) {
	h := newHarness(t)
	c := testCluster("n1", "n2", "n3", "n4")
	c.Scratch = settings.Scratch{Copy: []string{"/bin/cp"}, CopyTimeout: 60}
	h.must(&Configure{Cluster: c})
	wants := func(n *NewJob) { n.Request.Staging.In = []string{"/data"} }
	id := h.submit(wants)
	h.start(id, "n1", "n2")
	j := h.job(id)
	if word := job.StateName(j.State, j.Flags, true); word != "CF" || j.Times.LimitEnd != j.Times.Start+660_000 {
		t.Errorf("before the data is there: %s, limit ends %d after the start", word, j.Times.LimitEnd-j.Times.Start)
	}
	h.must(&AttemptReport{Job: id, Node: "n2", Staged: true})
	if h.job(id).Flags&job.Configuring == 0 {
		t.Error("job left CONFIGURING while n1 is still staging")
	}
	h.must(&AttemptReport{Job: id, Node: "n1", Staged: true})
	j = h.job(id)
	if word := job.StateName(j.State, j.Flags, true); word != "R" || j.Times.Start != h.now || j.Times.LimitEnd != h.now+600_000 {
		t.Errorf("with all data: %s, started %d ago, limit ends in %d", word, h.now-j.Times.Start, j.Times.LimitEnd-h.now)
	}
	h.exit(id, 0)
	if !h.job(id).IsTerminal() {
		t.Errorf("after its end: %+v", h.job(id))
	}

	id = h.submit(wants)
	h.start(id, "n1", "n2")
	h.cancel(Target{Job: id})
	h.must(&AttemptReport{Job: id, Node: "n1", Released: true})
	h.must(&AttemptReport{Job: id, Node: "n2", Released: true})
	if j := h.job(id); job.StateName(j.State, j.Flags, true) != "CA" {
		t.Errorf("cancelled while data was copied: %s", job.StateName(j.State, j.Flags, false))
	}
}

// A --no-kill job does not wait for stage-in on a node that it has lost.
func TestStageIn_IgnoresLostNode(t *testing.T) {
	h := newHarness(t)
	id := h.submit(func(n *NewJob) {
		n.Request.Staging.In = []string{"/data"}
		n.Request.NoKill = true
	})
	h.start(id, "n1", "n2")
	h.must(&AttemptReport{Job: id, Node: "n1", Staged: true})
	h.register("n2", "boot2")
	if j := h.job(id); job.StateName(j.State, j.Flags, true) != "R" || j.Times.Start != h.now {
		t.Errorf("state after the remaining node has staged = %s, want R", job.StateName(j.State, j.Flags, true))
	}
}
