package store

import (
	"path/filepath"
	"testing"
)

// A replica with an empty log votes again when it has what the leader had sent to it before,
// also if the leader's log grows faster than its own.
func TestANewcomerIsOneForATime(t *testing.T) {
	last := uint64(0)
	n := &newcomer{file: filepath.Join(t.TempDir(), newcomerFile), last: func() uint64 { return last }}
	n.fresh.Store(true)
	for _, step := range []struct{ log, term, leader uint64 }{{0, 5, 0}, {0, 5, 100}, {60, 5, 160}, {99, 6, 120}, {110, 6, 300}} {
		last = step.log
		n.heard(step.term, step.leader)
		if !n.fresh.Load() {
			t.Fatalf("with a log of %d it votes", step.log)
		}
	}
	last = 120
	n.heard(6, 400)
	if n.fresh.Load() {
		t.Error("it never votes again")
	}
}
