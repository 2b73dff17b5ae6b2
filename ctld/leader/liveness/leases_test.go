package liveness

import (
	"testing"
	"time"

	"muster/job"
	"muster/partition"
	"muster/state"
)

func TestWhenALeaseIsGivenUp(t *testing.T) {
	const s = time.Second
	for _, c := range []struct {
		name    string
		silent  []time.Duration // of the nodes
		over    uint32
		waiting bool
	}{
		{"alone, its lease being short", []time.Duration{2300 * time.Millisecond, s, s}, 2, false},
		{"alone, at its end", []time.Duration{20 * s, s, s}, 20, true},
		{"alone, a tenth later", []time.Duration{22*s + 1, s, s}, 20, false},
		{"with others", []time.Duration{22*s + 1, 23 * s, s}, 20, true},
		{"with others for very long", []time.Duration{220*s + 1, 221 * s, s}, 20, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			v := view{silent: 40 * s, timeout: 300 * s} // what is shown as silent does not matter
			for i, silence := range c.silent {
				n := &partition.Node{ID: job.NodeID(i + 1), State: partition.NodeUp}
				v.add(n, silence)
				v.lease(state.New().Snapshot(), n, silence, 0)
			}
			q := quietLease{silence: c.silent[0], over: c.over}
			if got := v.overdue(q); got == c.waiting {
				t.Errorf("given up: %v, want %v", got, !c.waiting)
			}
		})
	}
}
