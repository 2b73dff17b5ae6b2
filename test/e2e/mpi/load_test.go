package mpi

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

func TestPMIx_ReportsLoaderMessage(t *testing.T) {
	if _, err := os.Stat(filepath.Join(cluster.BinDir(t), "muster-pmix")); err != nil {
		t.Skip("needs muster-pmix; make build needs a C compiler, pkg-config and libpmix-dev to build it")
	}
	dir := t.TempDir()
	t.Setenv("LD_LIBRARY_PATH", dir) // for the daemons and the jobs
	s := &session{cluster.Up(t, "--controllers", "1", "--nodes", "2", "--cpus", "2", "--mem", "4000"), dir}
	mustRun := func(line string) string {
		t.Helper()
		out, errs, code := s.shell(line)
		if code != 0 {
			t.Fatalf("%s: exit code %d\n%s%s", line, code, out, errs)
		}
		return out
	}
	doctor := func() string { return mustRun("muster doctor | grep -e ^Checked -e pmix") }

	mustRun("touch libpmix.so.2")
	if got := doctor(); strings.Contains(got, "pmix") {
		t.Errorf("muster doctor objects although nobody uses PMIx:\n%s", got)
	}

	// Without immediate binding, the last of these would fail only at the call of a missing function.
	for _, library := range []struct{ create, want string }{
		{"touch libpmix.so.2", "libpmix.so.2: file too short"},
		{`echo 'char *PMIx_Get_version(void) { return "1.0"; }' | cc -shared -fPIC -o libpmix.so.2 -x c -`, "undefined symbol: PMIx_"},
	} {
		mustRun(library.create)
		for _, options := range []string{"-N2 -n4", "--error=task-%t.err", "--output=all.out"} {
			out, errs, code := s.shell("srun --mpi=pmix " + options + " echo task ran; code=$?; cat *.err *.out; rm -f *.err *.out; exit $code")
			got := out + errs
			if code != 1 || !strings.Contains(got, library.want) || strings.Contains(got, "Node failure") || strings.Contains(got, "task ran") {
				t.Errorf("srun %s: got exit code %d, want 1 and only %q in:\n%s", options, code, library.want, got)
			}
		}
		if got := doctor(); !strings.HasPrefix(got, "WARNING") || !strings.Contains(got, library.want) {
			t.Errorf("muster doctor does not warn of %q:\n%s", library.want, got)
		}
	}
	poll.Until(t, "muster why to give the loader's message", func() bool { return strings.Contains(mustRun("muster why 1"), "file too short") })

	mustRun(`(muster conf show; printf '[programs]\nmpi = "pmix"\n') > pmix.toml && muster conf apply pmix.toml`)
	poll.Until(t, "muster doctor to report an error", func() bool { return strings.HasPrefix(doctor(), "ERROR") })

	mustRun("rm libpmix.so.2 && srun -N2 true")
	if got := doctor(); strings.Contains(got, "pmix") {
		t.Errorf("muster doctor objects after the repair:\n%s", got)
	}
}
