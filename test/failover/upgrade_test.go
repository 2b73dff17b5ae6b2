//go:build full

package failover

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"muster/test/cluster"
)

// programs are those that daemons run.
var programs = []string{"musterd", "muster-shepherd", "muster", "muster-cmds"}

// earlier builds the programs of another commit: $UPGRADE_FROM, or the one before.
func earlier(t *testing.T) string {
	t.Helper()
	from := os.Getenv("UPGRADE_FROM")
	if from == "" {
		from = "HEAD~1"
	}
	source := t.TempDir()
	bin := filepath.Join(t.TempDir(), "bin")
	top, err := exec.Command("git", "rev-parse", "--show-toplevel").Output()
	if err != nil {
		t.Skip("no git checkout to take another commit from")
	}
	script := `git -C "$1" archive "$2" | tar -x -C "$3" && make -s -C "$3" build BIN="$4" VERSION=earlier`
	out, err := exec.Command("bash", "-o", "pipefail", "-c", script, "build", strings.TrimSpace(string(top)), from, source, bin).CombinedOutput()
	if err != nil {
		t.Skipf("commit %s cannot be built: %v\n%s", from, err, out)
	}
	return bin
}

// put puts programs in the place of others that run, as an installation does: the old
// files stay for those that have them open.
func put(t *testing.T, from, to string) {
	t.Helper()
	for _, name := range programs {
		data, err := os.ReadFile(filepath.Join(from, name))
		aside := filepath.Join(to, name+".new")
		if err == nil {
			err = os.WriteFile(aside, data, 0o755)
		}
		if err == nil {
			err = os.Rename(aside, filepath.Join(to, name))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// The daemons are changed for those of this commit one after the other, with jobs
// running that the earlier ones started, and jobs submitted in between.
func TestAClusterIsUpgradedUnderJobs(t *testing.T) {
	ours := cluster.Bin(t)
	bin := earlier(t)
	t.Setenv("MUSTER_BIN", bin)
	b := attack(t)
	for range 8 {
		b.submit("upgraded")
	}
	waitFor(t, "eight jobs run", func() bool { return strings.Count(b.c.Good(b.dir, "squeue", "-h", "-t", "R"), "\n") == 8 })
	put(t, ours, bin)
	for _, what := range []string{"ctld/1", "noded/n1", "ctld/2", "noded/n2", "ctld/3", "noded/n3", "noded/n4"} {
		b.c.Kill(what)
		b.submit("")
		b.c.Start(what)
		for range 4 {
			b.submit("")
		}
		// What the state keeps of these may be new: controllers that do not know it must not come to differ.
		b.c.Good(b.dir, "srun", "-n2", "true")
		held := strings.TrimSpace(b.c.Good(b.dir, "sbatch", "--parsable", "--hold", "--wrap", "true"))
		b.c.Good(b.dir, "scontrol", "release", held)
	}
	b.open("upgraded")
	b.done()
	onlyFirst(t, b)
	waitFor(t, "all controllers stand at one index", func() bool { return level(t, b.c) })
}
