package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"muster/test/framework/cluster"
)

func TestDevRun_ReturnsStatusAndLeavesNothing(t *testing.T) {
	t.Parallel()
	cmd := exec.Command(filepath.Join(cluster.BinDir(t), "muster"), "dev", "run", "--controllers", "1", "--nodes", "1",
		"sh", "-c", `srun -Q -G1 printenv CUDA_VISIBLE_DEVICES MUSTER_DEV_DIR; echo "$MUSTER_SOCKET"; exit 3`)
	cmd.Dir = t.TempDir()
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	lines := strings.Fields(string(out))
	if cmd.ProcessState.ExitCode() != 3 || len(lines) != 3 || lines[0] != "0" {
		t.Fatalf("got %v and %q, want status 3, a GPU and two paths\n%s", err, out, &stderr)
	}
	for _, path := range lines[1:] {
		if _, err := os.Lstat(path); !os.IsNotExist(err) {
			t.Errorf("%s remains: %v", path, err)
		}
	}
}
