package revocation

import (
	"testing"

	"muster/state"
)

func TestList_KeepsOnlyTheLatestRevocationOfADaemon(t *testing.T) {
	l := NewList()
	trust := &state.Trust{Revocations: []state.Revocation{{Role: "compute", Name: "n1", Through: 1}, {Role: "compute", Name: "n2", Through: 1}}}
	l.update(trust)
	_, position, _ := l.Since(0)
	trust.Revocations[0].Through = 2
	l.update(trust)
	if added, _, _ := l.Since(position); len(added) != 1 || added[0].Name != "n1" || added[0].ThroughMs != 2 {
		t.Errorf("a connected host gets %v, want n1 through 2", added)
	}
	if all, _, _ := l.Since(0); len(all) != 2 {
		t.Errorf("a new host gets %v, want one entry for each daemon", all)
	}
}
