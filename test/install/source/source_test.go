package source

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"muster/test/framework/checkout"
	"muster/test/framework/cluster"
)

// useCluster starts a cluster with the muster in PATH, and runs the Slurm commands from a shell and from within jobs.
const useCluster = `
trap 'muster dev down --dir cluster' EXIT
muster dev up --dir cluster --controllers 1 --nodes 2 --cpus 2 --mem 1000
eval "$(muster dev env --dir cluster)"
for export in ALL NONE; do
	sbatch --wait -N2 --export=$export -o $export.out --wrap 'srun /bin/echo task && sbcast -f ALL.out copy.'$export || cat $export.out
	test "$(grep -c '^task$' $export.out)" = 2
	test -f copy.$export
done
job=$(sbatch --parsable -o /dev/null --wrap 'sleep 600')
until test "$(squeue -h -j $job -o %T)" = RUNNING; do sleep 0.05; done
test "$(muster ssh $job squeue -h -j $job -o %i </dev/null)" = $job
trap - EXIT
muster dev down --dir cluster
test "$(ls cluster)" = log
`

// run runs a shell script in an empty directory, with only bin and the system's directories in PATH.
func run(t *testing.T, bin, script string) string {
	t.Helper()
	cmd := exec.Command("timeout", "180", "sh", "-exc", script)
	cmd.Dir = t.TempDir()
	cmd.Env = []string{"PATH=" + bin + ":/usr/bin:/bin", "HOME=" + cmd.Dir, "MUSTER_SOCKET=" + filepath.Join(cmd.Dir, "no-cluster.sock")}
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return string(out)
}

func inCheckout(t *testing.T, env []string, args ...string) {
	t.Helper()
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir = checkout.Root(t)
	cmd.Env = append(os.Environ(), env...)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", args, err, out)
	}
}

// go install uses cgo if the host has a C compiler, as the tests do, so most packages are in the build cache.
func TestGoInstall(t *testing.T) {
	t.Parallel()
	bin := t.TempDir()
	inCheckout(t, []string{"GOBIN=" + bin}, "go", "install", "-ldflags=-s -w", "./cmd/...")
	entries, err := os.ReadDir(bin)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if !slices.Contains([]string{"muster", "musterd", "muster-cmds", "muster-shepherd", "muster-user-helper", "muster-nvml", "muster-laptop"}, e.Name()) {
			t.Errorf("go install installs %s", e.Name())
		}
	}
	run(t, bin, useCluster)
	run(t, bin, "muster dev run --controllers 1 --nodes 1 srun true")

	if err := os.Remove(filepath.Join(bin, "musterd")); err != nil {
		t.Fatal(err)
	}
	for _, command := range []string{"dev up --dir d", "init --foreground --dir d"} {
		if out := run(t, bin, "! muster "+command); !strings.Contains(out, "make install") {
			t.Errorf("without musterd, muster %s names no remedy:\n%s", command, out)
		}
	}
}

func TestMakeInstall(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	// With DESTDIR, root does not load the AppArmor profile.
	inCheckout(t, nil, "make", "install", "BIN="+cluster.BinDir(t), "DESTDIR="+root, "PREFIX=/prefix")
	run(t, filepath.Join(root, "prefix", "bin"), useCluster)
}
