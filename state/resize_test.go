package state

import (
	"bytes"
	"testing"

	"muster/job"
)

// A node that a running job gives up becomes free once it reports cleanup, and each size of the
// job gets its own accounting record.
func TestJobGivesNodesBack(t *testing.T) {
	w := newWorld(t)
	id := w.submit(func(j *NewJob) {
		j.Request.Size.MinNodes = 2
		j.Request.Size.MaxNodes = 2
	})
	start := w.startCmd(id, job.NoTask, 0, "n1", "n2")
	w.must(start)
	n1 := start.Alloc.Nodes[0].Node
	n2 := start.Alloc.Nodes[1].Node
	if res := w.do(&Update{Target: Target{Job: id}, Keep: []job.NodeID{n2}}); res.Code != Invalid {
		t.Errorf("giving up the batch node: got %v, want Invalid", res)
	}
	w.must(&Update{Target: Target{Job: id}, Keep: []job.NodeID{n1}, Split: true})
	j := w.m.Snapshot().Job(id)
	if len(j.Alloc.Nodes) != 2 || !j.Alloc.Nodes[1].Leaving || j.Alloc.CPUs != j.Alloc.Nodes[0].CPUs || w.m.Snapshot().NodeUse(n2) == nil {
		t.Errorf("allocation before the node reported cleanup: %+v", j.Alloc)
	}
	w.must(&Report{Job: id, Attempt: j.Attempt, Node: "n2", Released: true, At: w.now})
	j = w.m.Snapshot().Job(id)
	if j.State != job.Running || len(j.Alloc.Nodes) != 1 || w.m.Snapshot().NodeUse(n2) != nil {
		t.Errorf("after cleanup the job is %s with %+v", j.State, j.Alloc)
	}
	w.exit(id, 0)
	var parts []*job.Job
	for _, r := range w.m.Snapshot().Outbox(1) {
		if r.Job != nil {
			parts = append(parts, r.Job)
		}
	}
	if len(parts) != 2 || parts[0].Flags&job.Resizing == 0 || len(parts[0].Alloc.Nodes) != 2 || len(parts[1].Alloc.Nodes) != 1 ||
		parts[0].Times.End != parts[1].Times.Resized || parts[0].SLUID == parts[1].SLUID {
		t.Errorf("want a record of each size, got %+v", parts)
	}
	again := New()
	if err := again.Restore(bytes.NewReader(snapshot(t, w.m.Snapshot()))); err != nil || again.Snapshot().Hash() != w.m.Snapshot().Hash() {
		t.Errorf("restored: %v, hash %x, want %x", err, again.Snapshot().Hash(), w.m.Snapshot().Hash())
	}
}
