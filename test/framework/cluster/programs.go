package cluster

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"muster/test/framework/checkout"
)

// BinDir returns a directory with the programs under test: those in $MUSTER_BIN, which the Makefile sets, or else those
// in the checkout's bin directory, which it brings up to date once.
//
// Root's tests also run the programs as other users. If those cannot reach the directory, as in root's home, the result
// is a copy that lasts until t ends.
func BinDir(t testing.TB) string {
	t.Helper()
	root := checkout.Root(t) // in either case, so that the test cache sees the programs and their sources
	dir := os.Getenv("MUSTER_BIN")
	if dir == "" {
		dir = filepath.Join(root, "bin")
		if err := build(); err != nil {
			t.Fatal(err)
		}
	}
	return reachable(t, dir)
}

// reachable returns dir, or a copy if the test may act as users who cannot enter it.
func reachable(t testing.TB, dir string) string {
	t.Helper()
	if os.Getuid() != 0 || isPublic(t, dir) {
		return dir
	}
	return CopyPrograms(t, dir)
}

// build runs make build. The lock keeps the tests of other packages from building at the same time.
var build = sync.OnceValue(func() error {
	root, err := checkout.Find()
	if err != nil {
		return err
	}
	if out, err := exec.Command("flock", root, "make", "-s", "-C", root, "build").CombinedOutput(); err != nil {
		return fmt.Errorf("make build: %w\n%s", err, out)
	}
	return nil
})

// isPublic reports whether all users may enter dir and its parents.
func isPublic(t testing.TB, dir string) bool {
	t.Helper()
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		info, err := os.Stat(dir)
		if err != nil {
			t.Fatal(err)
		}
		if info.Mode()&0o001 == 0 {
			return false
		}
	}
	return true
}

// CopyPrograms copies a directory of programs to a temporary one that all users can read, and that lasts until t ends.
func CopyPrograms(t testing.TB, dir string) string {
	t.Helper()
	public, err := os.MkdirTemp("", "muster-bin-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(public) })
	// Hard links cost nothing, but do not cross file systems.
	const script = `{ cp -al "$1/." "$2" || cp -a "$1/." "$2"; } && chmod -R a+rX "$2"`
	if out, err := exec.Command("sh", "-c", script, "sh", dir, public).CombinedOutput(); err != nil {
		t.Fatalf("copy the programs in %s: %v\n%s", dir, err, out)
	}
	return public
}
