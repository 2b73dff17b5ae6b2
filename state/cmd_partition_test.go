package state

import (
	"slices"
	"testing"

	"muster/job"
	"muster/partition"
)

// Partitions can be created and deleted, except while a job requests them.
func TestSetPartition_CreateAndDelete(t *testing.T) {
	h := newHarness(t)
	names := func() (out []string) {
		for p := range h.m.Snapshot().Partitions() {
			out = append(out, p.Name)
		}
		return out
	}
	extra := &SetPartition{Value: partition.Partition{Name: "extra", NodeList: "n2"}, Create: true}
	h.must(extra)
	h.mustFail(Exists, extra)
	if got := names(); !slices.Equal(got, []string{"main", "fenced", "extra"}) {
		t.Fatalf("after the creation: %v", got)
	}
	if p := h.m.Snapshot().Partition("extra"); len(p.Nodes) != 1 || p.Nodes[0] != h.m.Snapshot().NodeByName("n2").ID {
		t.Errorf("its nodes: %v", p.Nodes)
	}
	again := mustRestore(t, encodeSnapshot(t, h.m.Snapshot()))
	checkSameSnapshots(t, h.m.Snapshot(), again.Snapshot())
	id := h.submit(func(n *NewJob) { n.Request.Partitions = []string{"main", "extra"} })
	gone := &SetPartition{Value: partition.Partition{Name: "extra"}, Delete: true}
	h.mustFail(PartitionInUse, gone)
	h.cancel(Target{Job: id})
	h.must(gone)
	h.mustFail(NoSuchPartition, gone)
	h.wantState(id, job.Cancelled, job.ReasonNone)
	if got := names(); !slices.Equal(got, []string{"main", "fenced"}) {
		t.Errorf("after the deletion: %v", got)
	}
}

// A job that is cancelled while pending keeps its pending reason.
func TestTerminate_KeepsPendingReason(t *testing.T) {
	h := newHarness(t)
	heldJob := h.submit(func(n *NewJob) { n.Hold = job.HeldByUser })
	later := h.submit(func(n *NewJob) { n.Request.Timing.Begin = h.now + 1_000_000 })
	free := h.submit(nil)
	h.cancel(Target{Job: heldJob}, Target{Job: later}, Target{Job: free})
	h.wantState(heldJob, job.Cancelled, job.ReasonJobHeldUser)
	h.wantState(later, job.Cancelled, job.ReasonBeginTime)
	h.wantState(free, job.Cancelled, job.ReasonNone)
}

func TestSetPartition_MovesTheDefault(t *testing.T) {
	h := newHarness(t)
	h.must(&SetPartition{Create: true, Value: partition.Partition{Name: "new", NodeList: "ALL", Default: true}})
	for _, name := range []string{"main", "fenced", "new"} {
		wantEqual(t, name, h.m.Snapshot().Partition(name).Default, name == "new")
	}
	h.checkRoundTrip()
}
