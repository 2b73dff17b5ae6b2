package sandbox

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"muster/job/failure"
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

// The helper runs in the task's place, so its errors reach noded only as part of the task's output.
func TestEnter_ErrorIsALaunchFailureAndNoProgress(t *testing.T) {
	t.Setenv("SLURMD_NODENAME", "n1")
	output := enterMissing(t, &container.Spec{})
	analyzer, err := failure.NewAnalyzer(nil)
	if err != nil {
		t.Fatal(err)
	}
	finding := analyzer.Analyze(&failure.Process{Exit: failure.Exit{Code: 1}, Streams: []failure.Stream{{Tail: output}}})
	if finding.Signature != failure.LaunchFailed {
		t.Errorf("%q has the signature %q", output, finding.Signature)
	}
	if filewatch.ClassifyOutput(output) != filewatch.Idle {
		t.Errorf("%q counts as activity", output)
	}
}

func TestEnter_ProbeGetsTheBareError(t *testing.T) {
	if output := enterMissing(t, &container.Spec{Probe: &container.Devices{}}); strings.HasPrefix(string(output), container.Program) {
		t.Errorf("got %q", output)
	}
}
