//go:build full

package training

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"muster/test/cluster"
)

// The scenarios run one at a time, because the jobs of all clusters use the same MASTER_PORT.
func TestPyTorch_SurvivesFaults(t *testing.T) {
	observer, err := filepath.Abs("testdata/observe.py")
	if err != nil {
		t.Fatal(err)
	}
	wrapper := fmt.Appendf(nil, "#!/bin/sh\nOMP_NUM_THREADS=1 exec '%s' '%s' \"$@\"\n", cluster.FindPyTorch(t), observer)
	tr := trainer{
		install:     func(path string) error { return os.WriteFile(path, wrapper, 0o755) },
		lease:       "10s",
		hangTimeout: "30s",
	}
	weights := runUndisturbed(t, tr)
	t.Logf("weights of the undisturbed run: %s", weights)
	for _, s := range faultScenarios(tr) {
		t.Run(s.name, func(t *testing.T) { runScenario(t, tr, s, weights) })
	}
}
