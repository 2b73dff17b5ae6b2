package cluster

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// FindPyTorch returns the Python of the environment that test/packages.sh installs, or skips the
// test.
func FindPyTorch(t testing.TB) string {
	t.Helper()
	prefix := os.Getenv("MUSTER_PYTORCH")
	if prefix == "" {
		cache, err := os.UserCacheDir()
		if err != nil {
			t.Skipf("requires PyTorch in the cache directory: %v", err)
		}
		prefix = filepath.Join(cache, "muster", "pytorch")
	}
	python := filepath.Join(prefix, "bin", "python")
	if err := exec.Command(python, "-c", "import torch").Run(); err != nil {
		t.Skipf("requires PyTorch in %s; install micromamba and run test/packages.sh: %v", prefix, err)
	}
	return python
}
