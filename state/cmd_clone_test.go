package state

import (
	"fmt"
	"testing"
	"time"

	"muster/partition"
)

func TestRecordClone_KeepsLatestUntilTheyRegister(t *testing.T) {
	h := newRecoveryHarness(t)
	h.mustFail(Stale, &RecordClone{Node: "n1", Clone: partition.Clone{BootID: h.node("n1").BootID, Journal: h.node("n1").Journal}})
	for i := range 40 {
		h.must(&RecordClone{Node: "n1", Clone: partition.Clone{BootID: fmt.Sprint("clone", i/2), Journal: "j"}})
	}
	n := h.node("n1")
	last := n.FindClone("clone19", "j")
	if last == nil || len(n.Clones) != 8 || n.FindClone("clone12", "j") == nil {
		t.Fatalf("got %+v, want the last eight clones", n.Clones)
	}
	if len(n.ActiveClones(last.RefusedAt)) == 0 || len(n.ActiveClones(last.RefusedAt.Add(time.Minute))) > 0 {
		t.Error("the clones are not active for a minute")
	}
	h.must(&NodeRegister{Name: "n1", BootID: "clone19", Journal: "j"})
	if h.node("n1").FindClone("clone19", "j") != nil {
		t.Error("the machine that has registered is still a clone")
	}
}
