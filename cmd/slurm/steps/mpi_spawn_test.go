package steps

import (
	"testing"
)

// Spawn requests from the nodes must not be able to overload srun's host.
func TestFewProgramsAreStartedAtATime(t *testing.T) {
	p := &program{steps: []*stepIO{{}}, living: maxLiving}
	if _, err := p.startChild([]string{spawnArg, "true"}); err == nil {
		t.Errorf("startChild succeeded with %d programs already running", maxLiving)
	}
	if p.living != maxLiving {
		t.Errorf("running children = %d, want %d", p.living, maxLiving)
	}
}
