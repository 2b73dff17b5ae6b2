package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"muster/internal/version"
	"muster/test/framework/checkout"
)

// releaseScript builds the commit $2 of the repository $1, unless that has been done, and leaves its programs in the
// directory $2. It must run under a lock. Go's build cache is keyed by the directory, so all builds use the same one.
const releaseScript = `[ ! -d "$2" ] || exit 0
rm -rf building
mkdir building
git -c safe.directory="$1" -C "$1" archive "$2" | tar -x -C building
make -s -C building build-static BIN=bin
mv building/bin "$2"
rm -r building`

// ReleaseBinDir is like BinDir for the programs of the last release, or of the commit $UPGRADE_FROM. It builds them from the
// repository's history, which takes minutes, and keeps them in the user's cache directory.
func ReleaseBinDir(t testing.TB) string {
	t.Helper()
	root := checkout.Root(t)
	from := cmp.Or(os.Getenv("UPGRADE_FROM"), releasedCommit(t, root))
	// CI runs the tests as root in the checkout of another user.
	hash, err := exec.Command("git", "-c", "safe.directory="+root, "-C", root, "rev-parse", "--verify", from+"^{commit}").Output()
	if err != nil {
		t.Skipf("needs a git checkout with the commit %s", from)
	}
	commit := strings.TrimSpace(string(hash))
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	cache = filepath.Join(cache, "muster", "releases")
	if err := os.MkdirAll(cache, 0o755); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("flock", cache, "bash", "-e", "-o", "pipefail", "-c", releaseScript, "build", root, commit)
	cmd.Dir = cache
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("build commit %s: %v\n%s", from, err, out)
	}
	return reachable(t, filepath.Join(cache, commit))
}

// releasedCommit returns the commit of the newest cluster version that has been released.
func releasedCommit(t testing.TB, root string) string {
	t.Helper()
	for v := version.Newest; v >= version.Oldest; v-- {
		commit, err := os.ReadFile(fmt.Sprintf("%s/test/testdata/released/version-%d/commit", root, v))
		if err == nil {
			return strings.TrimSpace(string(commit))
		}
		if !errors.Is(err, fs.ErrNotExist) {
			t.Fatal(err)
		}
	}
	t.Fatal("test/testdata/released names no commit")
	return ""
}
