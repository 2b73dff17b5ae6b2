//go:build full

package failover

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

// daemonBinaries lists the binaries that an upgrade replaces.
var daemonBinaries = []string{"musterd", "muster-shepherd", "muster-container", "muster", "muster-cmds"}

// upgradeSource returns the commit to upgrade from: $UPGRADE_FROM, or else the latest release tag.
// Unreleased commits need not be compatible with each other, so without a release it returns HEAD,
// which tests only the upgrade procedure.
func upgradeSource() string {
	if from := os.Getenv("UPGRADE_FROM"); from != "" {
		return from
	}
	tag, err := exec.Command("git", "describe", "--tags", "--abbrev=0", "--match", "v*").Output()
	if err != nil {
		return "HEAD"
	}
	return strings.TrimSpace(string(tag))
}

// buildOldVersion builds the commit that upgradeSource returns, and returns the directory of its
// binaries. It skips the test if that commit cannot be built.
func buildOldVersion(t *testing.T) string {
	t.Helper()
	from := upgradeSource()
	source := t.TempDir()
	bin := filepath.Join(t.TempDir(), "bin")
	top, err := exec.Command("git", "rev-parse", "--show-toplevel").Output()
	if err != nil {
		t.Skip("requires a git checkout")
	}
	script := `git -C "$1" archive "$2" | tar -x -C "$3" && make -s -C "$3" build BIN="$4" VERSION=earlier`
	out, err := exec.Command("bash", "-o", "pipefail", "-c", script, "build", strings.TrimSpace(string(top)), from, source, bin).CombinedOutput()
	if err != nil {
		t.Skipf("failed to build commit %s: %v\n%s", from, err, out)
	}
	return bin
}

// installBinaries replaces the binaries in directory to with those in from. Like a package
// manager, it renames them into place, so running processes keep the old files.
func installBinaries(t *testing.T, from, to string) {
	t.Helper()
	for _, name := range daemonBinaries {
		data, err := os.ReadFile(filepath.Join(from, name))
		tmp := filepath.Join(to, name+".new")
		if err == nil {
			err = os.WriteFile(tmp, data, 0o755)
		}
		if err == nil {
			err = os.Rename(tmp, filepath.Join(to, name))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// TestRollingUpgrade restarts the daemons one by one with the current binaries, while jobs started
// by the old version keep running and new jobs are submitted.
func TestRollingUpgrade(t *testing.T) {
	newBin := cluster.BinDir(t)
	bin := buildOldVersion(t)
	t.Setenv("MUSTER_BIN", bin)
	b := newTestBed(t)
	for range 8 {
		b.submit("upgraded")
	}
	poll.Until(t, "eight jobs are running", func() bool { return strings.Count(b.c.MustRun(b.dir, "squeue", "-h", "-t", "R"), "\n") == 8 })
	installBinaries(t, newBin, bin)
	for _, daemon := range []string{"ctld/1", "noded/n1", "ctld/2", "noded/n2", "ctld/3", "noded/n3", "noded/n4"} {
		b.c.Kill(daemon)
		b.submit("")
		b.c.Start(daemon)
		for range 4 {
			b.submit("")
		}
		// Steps and holds may write state that is new in this version; old controllers must not
		// diverge on it.
		b.c.MustRun(b.dir, "srun", "-n2", "true")
		held := strings.TrimSpace(b.c.MustRun(b.dir, "sbatch", "--parsable", "--hold", "--wrap", "true"))
		b.c.MustRun(b.dir, "scontrol", "release", held)
	}
	b.openGate("upgraded")
	b.drainAndVerify()
	checkFirstAttemptsOnly(t, b)
	poll.Until(t, "all controllers are at the same log index", func() bool { return allAtSameIndex(t, b.c) })
}
