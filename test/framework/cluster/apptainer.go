package cluster

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// FindApptainer returns the program that test/packages.sh found or installed, or skips the test.
func FindApptainer(t testing.TB) string {
	t.Helper()
	installed := "/var/cache/muster-tests"
	if os.Getuid() != 0 {
		cache, _ := os.UserCacheDir()
		installed = filepath.Join(cache, "muster")
	}
	for _, name := range []string{os.Getenv("MUSTER_APPTAINER"), "apptainer", filepath.Join(installed, "apptainer/bin/apptainer")} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	t.Skip("requires Apptainer; install micromamba and run test/packages.sh")
	return ""
}
