package store

import (
	"path/filepath"
	"testing"
)

// A replica with an empty log votes again once it has regained what the leader had sent it, even
// if the leader's log grows faster than its own.
func TestCatchUpTransport_EndsAtFirstTarget(t *testing.T) {
	last := uint64(0)
	n := &catchUpTransport{file: filepath.Join(t.TempDir(), catchUpFile), lastIndex: func() uint64 { return last }}
	n.catchingUp.Store(true)
	for _, step := range []struct{ log, term, leader uint64 }{{0, 5, 0}, {0, 5, 100}, {60, 5, 160}, {99, 6, 120}, {110, 6, 300}} {
		last = step.log
		n.observeLeader(step.term, step.leader)
		if !n.catchingUp.Load() {
			t.Fatalf("caught up too early, at log index %d", step.log)
		}
	}
	last = 120
	n.observeLeader(6, 400)
	if n.catchingUp.Load() {
		t.Error("still catching up after reaching the target")
	}
}
