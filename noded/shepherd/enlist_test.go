package shepherd

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"
)

// groupsOfV1 makes a group in the pids hierarchy of version 1 and one in that of version 2, and
// gives their paths in /proc/self/cgroup, too. It skips the test where there are not both.
func groupsOfV1(t *testing.T) (v1, v2 string, paths []string) {
	t.Helper()
	if os.Getuid() != 0 {
		t.Skip("control groups need root")
	}
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		t.Fatal(err)
	}
	make := func(line, mount string) string {
		for l := range strings.Lines(string(own)) {
			if _, at, ok := strings.Cut(strings.TrimSpace(l), line); ok {
				path := filepath.Join(at, fmt.Sprint("muster_test_", t.Name(), os.Getpid()))
				dir := filepath.Join(mount, path)
				if err := os.Mkdir(dir, 0o755); err != nil {
					t.Skipf("no group in the hierarchy %q: %v", line, err)
				}
				t.Cleanup(func() {
					if err := unix.Rmdir(dir); err != nil {
						t.Errorf("the group is not as it was: %v", err)
					}
				})
				paths = append(paths, path)
				return dir
			}
		}
		t.Skipf("no hierarchy %q", line)
		return ""
	}
	v1 = make(":pids:", "/sys/fs/cgroup/pids")
	v2 = make("0::", "/sys/fs/cgroup/unified")
	return v1, v2, paths
}

// TestAThreadKeepsItsCPUs: a visit to a group that has one CPU leaves the thread all that it had.
func TestAThreadKeepsItsCPUs(t *testing.T) {
	_, v2, _ := groupsOfV1(t)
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
		leave := th.enlist([]string{dir}, v2)
		if leave != nil {
			unix.SchedGetaffinity(0, &there)
			leave()
			unix.SchedGetaffinity(0, &after)
			if there.Count() != 1 || after != before {
				t.Errorf("it had %d CPUs before, %d there and %d after", before.Count(), there.Count(), after.Count())
			}
		}
		return leave != nil
	})
}

// onTwoThreads calls f on two launching threads at once, one of which is not the first of this process. One
// call at least must return true.
func onTwoThreads(t *testing.T, f func(*thread) bool) {
	t.Helper()
	p := &threads{born: newBorn()}
	var both, over sync.WaitGroup
	var some atomic.Bool
	both.Add(2)
	over.Add(2)
	for range 2 {
		if err := p.run(func(th *thread) {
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
		t.Error("no thread was in the group")
	}
}

// TestAThreadVisitsGroups: the launching thread goes into the groups of a job and comes back; the
// first thread never goes.
func TestAThreadVisitsGroups(t *testing.T) {
	v1, v2, paths := groupsOfV1(t)
	where := func() bool {
		text, err := os.ReadFile("/proc/thread-self/cgroup")
		if err != nil {
			t.Error(err)
		}
		return strings.Contains(string(text), "pids:"+paths[0]+"\n")
	}
	onTwoThreads(t, func(th *thread) bool {
		leave := th.enlist([]string{v1}, v2)
		if first := unix.Gettid() == unix.Getpid(); (leave != nil) == first || where() == first {
			t.Errorf("the thread is the first: %v; it may go: %v; it is there: %v", first, leave != nil, where())
		}
		if leave != nil {
			leave()
		}
		if where() || th.stray != nil {
			t.Errorf("the thread is not back: %v", th.stray)
		}
		return leave != nil
	})
}

// TestBornInGroups: a process is in the groups of its job from the first, also where these have as
// many processes as they may.
func TestBornInGroups(t *testing.T) {
	v1, v2, paths := groupsOfV1(t)
	if err := os.WriteFile(filepath.Join(v1, "pids.max"), []byte("1"), 0o644); err != nil {
		t.Fatal(err)
	}
	c, dir := serve(t)
	for i, then := range []string{": >ready; exec sleep 300", "until [ -e ready ]; do :; done"} { // the second ends before the first
		s := spec(dir, uint32(i+1), "while read -r line; do echo \"$line\"; done </proc/self/cgroup; "+then)
		s.Groups1 = []string{v1}
		s.Group2 = v2
		s.Stdout = filepath.Join(dir, fmt.Sprint("out", i))
		c.Launch(s)
	}
	for started, ended := false, false; !started || !ended; { // a signal reaches only what is known to have started
		e, err := c.Next()
		if err != nil || e.Failed != nil {
			t.Fatalf("%+v, %v", e, err)
		}
		started = started || e.Started != nil && e.Started.Key.Job == 1
		ended = ended || e.Exited != nil && e.Exited.Key.Job == 2
	}
	c.Signal(&Signal{Key: Key{Job: 1}, Number: uint32(unix.SIGKILL)})
	exit(t, c, 1)
	for _, name := range []string{"out0", "out1"} {
		text, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil || !strings.Contains(string(text), "pids:"+paths[0]+"\n") || !strings.Contains(string(text), "0::"+paths[1]+"\n") {
			t.Errorf("%v; a process is in\n%swant %v", err, text, paths)
		}
	}
}
