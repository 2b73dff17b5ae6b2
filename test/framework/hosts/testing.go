package hosts

import (
	"os"
	"strings"
	"testing"
	"time"

	"muster/test/framework/checkout"
	"muster/test/framework/cluster"
)

// Start boots hosts with the packages under test in PackageDir, none of them installed, and removes
// the hosts when the test ends. It skips the test if this machine cannot boot hosts.
func Start(t testing.TB, names ...string) *Group {
	t.Helper()
	SkipIfUnavailable(t)
	return StartConfig(t, Config{Names: names, Mounts: map[string]string{PackageDir: Packages(t)}})
}

// StartConfig is like Start, but mounts only the directories in cfg. If the test fails, it logs the
// end of Muster's journal on each host.
func StartConfig(t testing.TB, cfg Config) *Group {
	t.Helper()
	SkipIfUnavailable(t)
	g, err := Boot(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		g.LogIfFailed(t)
		if err := g.Close(); err != nil {
			t.Error(err)
		}
	})
	return g
}

// LogIfFailed logs the end of Muster's journal on each host that is on, if the test has failed.
func (g *Group) LogIfFailed(t testing.TB) {
	for _, h := range g.hosts {
		if t.Failed() && h.PID() != 0 {
			journal, _ := h.Run("journalctl --no-pager --lines=40 --unit='muster-*'")
			t.Logf("journal of %s:\n%s", h.Name, journal)
		}
	}
}

// SkipIfUnavailable skips the test if this machine cannot boot hosts.
func SkipIfUnavailable(t testing.TB) {
	t.Helper()
	if err := CheckPrerequisites(); err != nil {
		t.Skip(err)
	}
}

// Packages returns a directory with the Debian packages under test: $MUSTER_DIST, or else the
// output of BuildPackages.
func Packages(t testing.TB) string {
	t.Helper()
	if dir := os.Getenv("MUSTER_DIST"); dir != "" {
		return dir
	}
	return BuildPackages(t, "deb")
}

// BuildPackages packages the programs under test in a temporary directory, which it returns. format
// is "deb" or "rpm", and variables are passed to make, as in "RELEASE=2".
func BuildPackages(t testing.TB, format string, variables ...string) string {
	t.Helper()
	dir := t.TempDir()
	args := []string{"-C", checkout.Root(t), "--assume-old=build", format, "BIN=" + cluster.BinDir(t), "DIST=" + dir}
	if err := run("make", append(args, variables...)...); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(dir, 0o755); err != nil { // apt reads packages as an unprivileged user
		t.Fatal(err)
	}
	return dir
}

// InstallCommand returns the command that installs the named package, such as muster, from a directory.
func InstallCommand(dir, name string) string {
	return "apt-get install -y " + dir + "/" + name + "_*.deb"
}

// MustRun is like RunAs, but fails the test if the script fails, and trims the output.
func (h *Host) MustRun(t testing.TB, user, script string) string {
	t.Helper()
	out, err := h.RunAs(user, script)
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(out)
}

// Await runs a script until it succeeds. It fails the test after two minutes.
func (h *Host) Await(t testing.TB, user, script string) {
	t.Helper()
	deadline := time.Now().Add(2 * time.Minute)
	for {
		_, err := h.RunAs(user, script)
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("timed out: %v", err)
		}
		time.Sleep(250 * time.Millisecond)
	}
}
