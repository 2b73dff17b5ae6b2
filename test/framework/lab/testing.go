package lab

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"sync"
	"testing"

	"muster/test/framework/hosts"
)

// packages are shared by the tests of a process, because building them takes longer than booting a lab.
var packages struct {
	dir   string
	build sync.Once
}

// Main runs the tests of a package that calls Start. Call it from TestMain.
func Main(m *testing.M) {
	dir, err := os.MkdirTemp("", "muster-packages-")
	if err := errors.Join(err, os.Chmod(dir, 0o755)); err != nil { // apt reads packages as an unprivileged user
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	defer os.RemoveAll(dir)
	packages.dir = dir
	m.Run()
}

// Start boots a lab, and removes it when the test ends. It installs the packages in $MUSTER_DIST, or else the
// programs under test. It skips the test if this machine cannot boot hosts.
func Start(t testing.TB, cfg Config) *Lab {
	t.Helper()
	hosts.SkipIfUnavailable(t)
	mounts := map[string]string{hosts.PackageDir: packageDir(t)}
	maps.Copy(mounts, cfg.Mounts)
	cfg.Mounts = mounts
	l, err := Boot(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		l.Group.LogIfFailed(t)
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	})
	return l
}

func packageDir(t testing.TB) string {
	t.Helper()
	if dir := os.Getenv("MUSTER_DIST"); dir != "" {
		return dir
	}
	if packages.dir == "" {
		t.Fatal("TestMain must call lab.Main")
	}
	// The servers have this machine's C library, so the programs need not be linked again.
	packages.build.Do(func() { hosts.BuildPackages(t, "deb", "DIST="+packages.dir, "SYSROOT=") })
	return packages.dir
}
