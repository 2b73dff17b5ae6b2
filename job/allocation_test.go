package job

import (
	"slices"
	"testing"
)

func TestShareIndex_AnyNodeOrder(t *testing.T) {
	for _, ids := range [][]NodeID{nil, {1, 2, 4, 5}, {5, 4, 2, 1}, {4, 5, 1, 2}} {
		a := &Allocation{}
		for _, id := range ids {
			a.Nodes = append(a.Nodes, Share{Node: id})
		}
		for id := range NodeID(7) {
			if got, want := a.ShareIndex(id), slices.Index(ids, id); got != want {
				t.Errorf("ShareIndex(%d) in %v = %d, want %d", id, ids, got, want)
			}
		}
	}
}
