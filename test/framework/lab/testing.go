package lab

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"runtime"
	"syscall"
	"testing"

	"muster/test/framework/hosts"
)

// packagesVariable names the directory of the packages that the tests of a process share, because building them takes
// longer than booting a lab.
const packagesVariable = "MUSTER_LAB_PACKAGES"

// Main runs the tests of a package that calls Start. Call it from TestMain.
func Main(m *testing.M) {
	dir, err := os.MkdirTemp("", "muster-packages-")
	if err := errors.Join(err, os.Setenv(packagesVariable, dir), os.Chmod(dir, 0o755)); err != nil { // apt reads packages as an unprivileged user
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	defer os.RemoveAll(dir)
	m.Run()
}

// Start boots a lab, and removes it when the test ends. It installs the packages in $MUSTER_DIST, or else the
// programs under test. It skips the test if this machine cannot boot hosts.
func Start(t testing.TB, cfg Config) *Lab {
	t.Helper()
	hosts.SkipIfUnavailable(t)
	if _, err := os.Stat("/sys/fs/cgroup/cpuset"); err != nil && cfg.Cores > runtime.NumCPU() {
		t.Skipf("needs %d CPUs, or a v1 hierarchy to imitate them", cfg.Cores)
	}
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
	dir, err := os.Open(os.Getenv(packagesVariable))
	if err != nil {
		t.Fatalf("TestMain must call lab.Main: %v", err)
	}
	defer dir.Close()
	if err := syscall.Flock(int(dir.Fd()), syscall.LOCK_EX); err != nil {
		t.Fatal(err)
	}
	if _, err := dir.ReadDir(1); errors.Is(err, io.EOF) {
		// The servers have this machine's C library, so the programs need not be linked again.
		hosts.BuildPackages(t, "deb", "DIST="+dir.Name(), "SYSROOT=")
	}
	return dir.Name()
}
