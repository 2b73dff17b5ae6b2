package state

import (
	"testing"

	"muster/job"
	"muster/partition"
)

// A job with stage-in leaves CONFIGURING, and its time limit starts, when its last node has staged
// the data.
func TestTimeBeginsWithTheData(t *testing.T) {
	w := newWorld(t)
	c := testCluster("n1", "n2", "n3", "n4")
	c.Scratch = partition.Scratch{Copy: []string{"/bin/cp"}, CopyTime: 60}
	w.must(&Configure{Cluster: c})
	wants := func(n *NewJob) { n.Request.Stage.In = []string{"/data"} }
	id := w.submit(wants)
	w.start(id, "n1", "n2")
	j := w.job(id)
	if word := job.Word(j.State, j.Flags, true); word != "CF" || j.Times.LimitEnd != j.Times.Start+660_000 {
		t.Errorf("before the data is there: %s, limit ends %d after the start", word, j.Times.LimitEnd-j.Times.Start)
	}
	w.must(&Report{Job: id, Node: "n2", Staged: true})
	if w.job(id).Flags&job.Configuring == 0 {
		t.Error("job left CONFIGURING while n1 is still staging")
	}
	w.must(&Report{Job: id, Node: "n1", Staged: true})
	j = w.job(id)
	if word := job.Word(j.State, j.Flags, true); word != "R" || j.Times.Start != w.now || j.Times.LimitEnd != w.now+600_000 {
		t.Errorf("with all data: %s, started %d ago, limit ends in %d", word, w.now-j.Times.Start, j.Times.LimitEnd-w.now)
	}
	w.exit(id, 0)
	if !w.job(id).Terminal() {
		t.Errorf("after its end: %+v", w.job(id))
	}

	id = w.submit(wants)
	w.start(id, "n1", "n2")
	w.cancel(Target{Job: id})
	w.must(&Report{Job: id, Node: "n1", Released: true})
	w.must(&Report{Job: id, Node: "n2", Released: true})
	if j := w.job(id); job.Word(j.State, j.Flags, true) != "CA" {
		t.Errorf("cancelled while data was copied: %s", job.Word(j.State, j.Flags, false))
	}
}

// A --no-kill job does not wait for stage-in on a node that it has lost.
func TestNobodyWaitsForTheDataOfALostNode(t *testing.T) {
	w := newWorld(t)
	id := w.submit(func(n *NewJob) {
		n.Request.Stage.In = []string{"/data"}
		n.Request.NoKill = true
	})
	w.start(id, "n1", "n2")
	w.must(&Report{Job: id, Node: "n1", Staged: true})
	w.register("n2", "boot2")
	if j := w.job(id); job.Word(j.State, j.Flags, true) != "R" || j.Times.Start != w.now {
		t.Errorf("state after the remaining node has staged = %s, want R", job.Word(j.State, j.Flags, true))
	}
}
