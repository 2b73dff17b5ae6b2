package sandbox

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"muster/noded/container"
	"muster/noded/telemetry/progress/filewatch"
)

// enterMissing returns what Enter prints if the container does not exist.
func enterMissing(t *testing.T, spec *container.Spec) []byte {
	t.Helper()
	dir := t.TempDir()
	f, err := os.Create(filepath.Join(dir, "stderr"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	stderr := os.Stderr
	os.Stderr = f
	code := Enter(dir, spec, nil, []string{"true"})
	os.Stderr = stderr
	output, err := os.ReadFile(f.Name())
	if err != nil || code != 1 || len(output) == 0 {
		t.Fatalf("exit code %d, output %q, error %v", code, output, err)
	}
	return output
}

func TestEnter_ErrorIsNoProgress(t *testing.T) {
	t.Setenv("SLURMD_NODENAME", "n1")
	output := enterMissing(t, &container.Spec{})
	if filewatch.ClassifyOutput(output) != filewatch.Idle {
		t.Errorf("%q counts as activity", output)
	}
}

func TestEnter_ProbeGetsTheBareError(t *testing.T) {
	if output := enterMissing(t, &container.Spec{Probe: &container.Devices{}}); strings.HasPrefix(string(output), container.Program) {
		t.Errorf("got %q", output)
	}
}
