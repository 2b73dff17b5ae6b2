package steps

import (
	"testing"
)

// Spawn requests from the nodes must not be able to overload srun's host.
func TestStartChild_LimitsSpawnedPrograms(t *testing.T) {
	p := &application{steps: []*stepRunner{{}}, numRunning: maxSpawned}
	if _, err := p.startChild([]string{spawnArg, "true"}); err == nil {
		t.Errorf("startChild succeeded with %d programs already running", maxSpawned)
	}
	if p.numRunning != maxSpawned {
		t.Errorf("running children = %d, want %d", p.numRunning, maxSpawned)
	}
}
