package launcher

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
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
				path := filepath.Join(at, fmt.Sprint("muster_test_", t.Name(), os.Getpid()))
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

// A thread gets its CPU affinity back after visiting a cpuset with one CPU.
func TestJoinCgroups_RestoresAffinity(t *testing.T) {
	_, v2, _ := createHybridCgroups(t)
	const root = "/sys/fs/cgroup/cpuset"
	dir := filepath.Join(root, fmt.Sprint("muster_test_", t.Name(), os.Getpid()))
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Skip(err)
	}
	defer unix.Rmdir(dir)
	for _, name := range []string{"cpuset.mems", "cpuset.cpus"} {
		all, err := os.ReadFile(filepath.Join(root, name))
		first, _, _ := strings.Cut(strings.TrimSpace(string(all)), "-")
		first, _, _ = strings.Cut(first, ",")
		if err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), []byte(first), 0o644)); err != nil {
			t.Skip(err)
		}
	}
	onTwoThreads(t, func(th *thread) bool {
		var before, there, after unix.CPUSet
		unix.SchedGetaffinity(0, &before)
		leave := th.joinCgroups([]string{dir}, v2)
		if leave != nil {
			unix.SchedGetaffinity(0, &there)
			leave()
			unix.SchedGetaffinity(0, &after)
			if there.Count() != 1 || after != before {
				t.Errorf("thread had %d CPUs before, %d in the cgroup and %d after", before.Count(), there.Count(), after.Count())
			}
		}
		return leave != nil
	})
}

// onTwoThreads calls f on two launch threads at once, so that at least one is not the main thread.
// At least one call must return true.
func onTwoThreads(t *testing.T, f func(*thread) bool) {
	t.Helper()
	p := &threadPool{limits: newInheritedLimits()}
	var both, over sync.WaitGroup
	var some atomic.Bool
	both.Add(2)
	over.Add(2)
	for range 2 {
		if err := submit(p, func(th *thread) {
			defer over.Done()
			both.Done()
			both.Wait()
			if f(th) {
				some.Store(true)
			}
		}); err != nil {
			t.Fatal(err)
		}
	}
	over.Wait()
	if !some.Load() {
		t.Error("no thread joined the cgroup")
	}
}

// A launch thread joins a job's cgroups and returns; the main thread never joins.
func TestJoinCgroups_JoinsAndLeaves(t *testing.T) {
	v1, v2, paths := createHybridCgroups(t)
	where := func() bool {
		text, err := os.ReadFile("/proc/thread-self/cgroup")
		if err != nil {
			t.Error(err)
		}
		return strings.Contains(string(text), "pids:"+paths[0]+"\n")
	}
	onTwoThreads(t, func(th *thread) bool {
		leave := th.joinCgroups([]string{v1}, v2)
		if first := unix.Gettid() == unix.Getpid(); (leave != nil) == first || where() == first {
			t.Errorf("main thread: %v; joined: %v; in the cgroup: %v", first, leave != nil, where())
		}
		if leave != nil {
			leave()
		}
		if where() || th.cgroupErr != nil {
			t.Errorf("thread did not leave the cgroup: %v", th.cgroupErr)
		}
		return leave != nil
	})
}

// A process is in its job's cgroups from the start, even if they have reached pids.max.
func TestLaunch_StartsInCgroups(t *testing.T) {
	v1, v2, paths := createHybridCgroups(t)
	if err := os.WriteFile(filepath.Join(v1, "pids.max"), []byte("1"), 0o644); err != nil {
		t.Fatal(err)
	}
	c, dir := serve(t)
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
