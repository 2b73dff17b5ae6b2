package state

import (
	"testing"

	"muster/job"
)

func TestHashParts_EncodesOnlyTheChangedStep(t *testing.T) {
	h := newHarness(t)
	id := jobWithSteps(h, 1)
	start := func() {
		h.must(&StepCreate{Job: id, Step: job.Step{Overlap: true, Nodes: []job.NodeID{h.job(id).Alloc.Nodes[0].Node}, Parts: []job.StepPart{{Tasks: 1}}}})
	}
	isHashCorrect := func() bool {
		row := *h.m.Snapshot().jobs.Get(uint64(id))
		row.parts = nil
		return new(hasher).hashParts(&row) == row.hash
	}
	start()
	before := h.m.Snapshot()

	// If these were encoded again, the hash would be wrong once they are restored.
	h.job(id).Alloc.Priority++
	h.job(id).Attempt.Steps[0].PID++
	start()
	start()
	h.must(&StepEnd{Job: id, Step: 2, At: h.now})
	h.job(id).Alloc.Priority--
	h.job(id).Attempt.Steps[0].PID--
	if !isHashCorrect() {
		t.Error("the hash is wrong after steps have started and ended")
	}
	h.must(&StepCancel{Job: id, Step: 1})
	if !isHashCorrect() {
		t.Error("the hash is wrong after a step has changed")
	}
	if !h.m.Snapshot().DiffersOnlyInSteps(before, id) {
		t.Error("steps count as a change of the job")
	}
	h.must(&RecordBroadcast{Job: id, Sent: &job.Broadcast{}})
	if h.m.Snapshot().DiffersOnlyInSteps(before, id) || !isHashCorrect() {
		t.Error("a change of the allocation went unnoticed")
	}
}
