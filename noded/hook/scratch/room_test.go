package scratch

import (
	"slices"
	"testing"
)

func TestRelieve(t *testing.T) {
	job := func(used int64) claim { return claim{tenant: &tenant{yieldsToDaemons: true}, used: used} }
	const none = -1
	for _, c := range []struct {
		name             string
		free, forDaemons int64
		claims           []claim
		kept             int64
		filler           int
		evicts           bool
	}{
		{"the disk has room", 100, 80, []claim{job(800)}, 50, none, false},
		{"a job alone fills the daemons' disk", 70, 80, []claim{job(800)}, 50, 0, false},
		{"the largest job goes", 70, 80, []claim{job(100), job(700)}, 0, 1, false},
		{"a job alone may fill a disk of its own", 0, 0, []claim{job(800)}, 50, none, false},
		{"only copies hold more than the job", 70, 80, []claim{job(100)}, 700, none, true},
		{"only copies fill a scratch disk", 10, 0, nil, 700, none, true},
		{"removing the only copies would not help", 10, 80, nil, 5, none, false},
		{"a small job is not to blame", 10, 80, []claim{job(5)}, 0, none, false},
		{"other data has filled the disk since the job started", 10, 80, []claim{{job(0).tenant, 100, 900}}, 0, none, false},
		{"the filler is ending anyway", 10, 80, []claim{{&tenant{isEnding: true, yieldsToDaemons: true}, 700, 0}, job(100)}, 50, none, false},
		{"a job of cluster version 1", 10, 80, []claim{{&tenant{}, 700, 0}}, 0, none, false},
	} {
		filler, evicts := relieve(resource{total: 1000, free: c.free, maxReserve: 1000, forDaemons: c.forDaemons}, c.claims, c.kept)
		got := slices.IndexFunc(c.claims, func(c claim) bool { return c.tenant == filler })
		if got != c.filler || evicts != c.evicts {
			t.Errorf("%s: got job %d and eviction %t, want %d and %t", c.name, got, evicts, c.filler, c.evicts)
		}
	}
}
