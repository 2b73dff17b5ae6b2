package state

import (
	"bytes"
	"testing"

	"muster/job"
)

// A node that a running job gives up becomes free once it reports cleanup, and each size of the
// job gets its own accounting record.
func TestUpdate_ShrinksJob(t *testing.T) {
	h := newHarness(t)
	id := h.submit(func(j *NewJob) {
		j.Request.Size.MinNodes = 2
		j.Request.Size.MaxNodes = 2
	})
	start := h.startCmd(id, job.NoTask, 0, "n1", "n2")
	h.must(start)
	n1 := start.Alloc.Nodes[0].Node
	n2 := start.Alloc.Nodes[1].Node
	if res := h.do(&Update{Target: Target{Job: id}, KeepNodes: []job.NodeID{n2}}); res.Code != Invalid {
		t.Errorf("giving up the batch node: got %v, want Invalid", res)
	}
	h.must(&Update{Target: Target{Job: id}, KeepNodes: []job.NodeID{n1}})
	j := h.m.Snapshot().Job(id)
	if len(j.Alloc.Nodes) != 2 || !j.Alloc.Nodes[1].Leaving || j.Alloc.CPUs != j.Alloc.Nodes[0].CPUs || h.m.Snapshot().NodeUse(n2) == nil {
		t.Errorf("allocation before the node reported cleanup: %+v", j.Alloc)
	}
	h.must(&AttemptReport{Job: id, Attempt: j.Attempt.Number, Node: "n2", Released: true, At: h.now})
	j = h.m.Snapshot().Job(id)
	if j.State != job.Running || len(j.Alloc.Nodes) != 1 || h.m.Snapshot().NodeUse(n2) != nil {
		t.Errorf("after cleanup the job is %s with %+v", j.State, j.Alloc)
	}
	h.exit(id, 0)
	var parts []*job.Job
	for _, r := range h.m.Snapshot().Outbox(1) {
		if r.Job != nil {
			parts = append(parts, r.Job)
		}
	}
	if len(parts) != 2 || parts[0].Flags&job.Resizing == 0 || len(parts[0].Alloc.Nodes) != 2 || len(parts[1].Alloc.Nodes) != 1 ||
		parts[0].Times.End != parts[1].Times.Resized || parts[0].SLUID != parts[1].SLUID || parts[0].RecordSLUID() == parts[1].RecordSLUID() {
		t.Errorf("want a record of each size, got %+v", parts)
	}
	again := New()
	if err := again.Restore(bytes.NewReader(encodeSnapshot(t, h.m.Snapshot()))); err != nil || again.Snapshot().Hash() != h.m.Snapshot().Hash() {
		t.Errorf("restored: %v, hash %x, want %x", err, again.Snapshot().Hash(), h.m.Snapshot().Hash())
	}
}
