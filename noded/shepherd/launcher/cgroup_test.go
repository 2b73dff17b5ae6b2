package launcher

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"muster/noded/shepherd"

	"golang.org/x/sys/unix"
)

// createHybridCgroups creates a cgroup in the v1 pids hierarchy and one in the v2 hierarchy, and
// also returns their paths as listed in /proc/self/cgroup. It skips the test unless both
// hierarchies exist.
func createHybridCgroups(t *testing.T) (v1, v2 string, paths []string) {
	t.Helper()
	if os.Getuid() != 0 {
		t.Skip("needs root for cgroups")
	}
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		t.Fatal(err)
	}
	create := func(line, mount string) string {
		for l := range strings.Lines(string(own)) {
			if _, at, ok := strings.Cut(strings.TrimSpace(l), line); ok {
				path := filepath.Join(at, fmt.Sprint("muster_test_", strings.ReplaceAll(t.Name(), "/", "_"), os.Getpid()))
				dir := filepath.Join(mount, path)
				if err := os.Mkdir(dir, 0o755); err != nil {
					t.Skipf("cannot create cgroup in hierarchy %q: %v", line, err)
				}
				t.Cleanup(func() {
					if err := unix.Rmdir(dir); err != nil {
						t.Errorf("remove cgroup: %v", err)
					}
				})
				paths = append(paths, path)
				return dir
			}
		}
		t.Skipf("no hierarchy %q", line)
		return ""
	}
	v1 = create(":pids:", "/sys/fs/cgroup/pids")
	v2 = create("0::", "/sys/fs/cgroup/unified")
	return v1, v2, paths
}

// A process is in its job's cgroups from the start, even if they have reached pids.max.
func TestLaunch_StartsInCgroups(t *testing.T) { withBothForks(t, testStartsInCgroups) }

func testStartsInCgroups(t *testing.T, c *shepherd.Client, dir string) {
	v1, v2, paths := createHybridCgroups(t)
	if err := os.WriteFile(filepath.Join(v1, "pids.max"), []byte("1"), 0o644); err != nil {
		t.Fatal(err)
	}
	for i, then := range []string{": >ready; exec sleep 300", "until [ -e ready ]; do :; done"} { // the second job exits before the first
		s := newSpec(dir, uint32(i+1), "while read -r line; do echo \"$line\"; done </proc/self/cgroup; "+then)
		s.CgroupsV1 = []string{v1}
		s.CgroupV2 = v2
		s.Stdout = filepath.Join(dir, fmt.Sprint("out", i))
		c.Launch(s)
	}
	for started, ended := false, false; !started || !ended; { // only a started process can be signaled
		e, err := c.Next()
		if err != nil || e.Failed != nil {
			t.Fatalf("%+v, %v", e, err)
		}
		started = started || e.Started != nil && e.Started.Key.Job == 1
		ended = ended || e.Exited != nil && e.Exited.Key.Job == 2
	}
	c.Signal(&shepherd.Signal{Key: shepherd.Key{Job: 1}, Number: uint32(unix.SIGKILL)})
	waitExit(t, c, 1)
	for _, name := range []string{"out0", "out1"} {
		text, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil || !strings.Contains(string(text), "pids:"+paths[0]+"\n") || !strings.Contains(string(text), "0::"+paths[1]+"\n") {
			t.Errorf("%v; process is in\n%swant %v", err, text, paths)
		}
	}
}
