package liveness

import (
	"testing"
	"time"

	"muster/job"
	"muster/partition"
	"muster/state"
)

func TestSurvey_ShouldRevoke(t *testing.T) {
	const s = time.Second
	for _, c := range []struct {
		name     string
		silent   []time.Duration // per node
		seconds  uint32
		wantWait bool
	}{
		{"single node, short lease", []time.Duration{2300 * time.Millisecond, s, s}, 2, false},
		{"single node, lease just expired", []time.Duration{20 * s, s, s}, 20, true},
		{"single node, margin passed", []time.Duration{22*s + 1, s, s}, 20, false},
		{"mass outage", []time.Duration{22*s + 1, 23 * s, s}, 20, true},
		{"very long mass outage", []time.Duration{220*s + 1, 221 * s, s}, 20, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			// The not-responding threshold is irrelevant here.
			v := survey{unresponsiveAfter: 40 * s, downAfter: 300 * s, countUp: func() int { return len(c.silent) }}
			for i, silence := range c.silent {
				n := &partition.Node{ID: job.NodeID(i + 1), State: partition.NodeUp}
				v.add(n, silence)
				v.checkLeases(state.New().Snapshot(), n, silence, 0)
			}
			v.addReturned(nil)
			q := expiredLease{silence: c.silent[0], seconds: c.seconds}
			if got := v.shouldRevoke(q); got == c.wantWait {
				t.Errorf("shouldRevoke = %v, want %v", got, !c.wantWait)
			}
		})
	}
}
