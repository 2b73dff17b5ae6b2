package noded

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"muster/api/pb"
	"muster/conf/settings"
	"muster/job"
	"muster/noded/host/inventory"
)

// scratchBase creates a base directory for job scratch directories.
func scratchBase(t *testing.T, parent string) string {
	t.Helper()
	dir, err := os.MkdirTemp(parent, "scratch-test-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	return dir
}

func withScratch(base string, private ...string) launchOption {
	return func(l *pb.Launch, _ *job.Request) { l.Scratch = &pb.Scratch{Base: base, Private: private} }
}

// waitRemoved waits until the named file no longer exists.
func waitRemoved(t *testing.T, name string) {
	t.Helper()
	for end := time.Now().Add(10 * time.Second); ; time.Sleep(5 * time.Millisecond) {
		if _, err := os.Lstat(name); os.IsNotExist(err) {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("%s is still there", name)
		}
	}
}

// Two jobs each see their own /tmp and /dev/shm, although the node keeps its data and programs
// there, and noded restarts in between.
func TestPrivateDirectories(t *testing.T) {
	t.Parallel()
	needRoot(t)
	s := newTestNode(t)
	base := scratchBase(t, "")
	own := withScratch(base, "/tmp", "/dev/shm")
	s.launch(1, `echo secret > /tmp/muster-mine; echo secret > /dev/shm/muster-mine; : > $MUSTER_SCRATCH/f; echo up
		while [ ! -e $MUSTER_SCRATCH/go ]; do sleep 0.02; done; cat /tmp/muster-mine; stat -c %U /tmp`, stdout("o1"), own)
	s.waitForOutput("o1", "up")
	s.launch(2, `ls /tmp /dev/shm; echo x > /tmp/x && echo writes; ls `+filepath.Join(base, "n1", "1.0", "scratch")+` || echo kept`, stdout("o2"), own)
	s.waitReleased(2)
	if out := s.output("o2"); strings.Contains(out, "mine") || !strings.Contains(out, "writes") || !strings.Contains(out, "kept") {
		t.Errorf("second job sees %q", out)
	}
	for _, name := range []string{"/tmp/muster-mine", "/dev/shm/muster-mine"} {
		if _, err := os.Stat(name); err == nil {
			t.Errorf("private file %s is visible on the node", name)
			os.Remove(name)
		}
	}
	s.stop()
	s.mu.Lock()
	s.full = &pb.DesiredState{Full: true, Attempts: []*pb.DesiredAttempt{{Attempt: &pb.Attempt{Job: 1}}}}
	s.mu.Unlock()
	s.start()
	if err := os.WriteFile(filepath.Join(base, "n1", "1.0", "scratch", "go"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	if r := s.waitReleased(1); r.ExitCode != 0 || !strings.HasSuffix(s.output("o1"), "secret\nnobody\n") {
		t.Errorf("reported %v, output %q", r, s.output("o1"))
	}
	if left, err := os.ReadDir(filepath.Join(base, "n1")); err != nil || len(left) > 0 {
		t.Errorf("leftover scratch directories: %v, %v", left, err)
	}
}

// An orphaned scratch directory is removed, and the node reports the size of the scratch disk.
func TestScratch_SweepsOrphans(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	base := scratchBase(t, "/dev/shm")
	old := filepath.Join(base, "n1", "7.0", "scratch")
	if err := os.MkdirAll(old, 0o755); err != nil {
		t.Fatal(err)
	}
	s.launch(1, "echo up; while [ ! -e $MUSTER_SCRATCH/go ]; do sleep 0.02; done", stdout("o"), withScratch(base))
	s.waitForOutput("o", "up")
	s.send(&pb.ToNode{Config: newConfig(0, settings.Node{ScratchDir: base})})
	size, err := inventory.DiskMB(base)
	if err != nil {
		t.Fatal(err)
	}
	s.waitFor("size of the scratch directory", func() bool { return s.hello.Inventory.TmpDiskMb == size })
	waitRemoved(t, filepath.Join(base, "n1", "7.0"))
	if err := os.WriteFile(filepath.Join(base, "n1", "1.0", "scratch", "go"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	if r := s.waitReleased(1); r.Failed || r.ExitCode != 0 {
		t.Errorf("the running job did not survive the sweep: %v", r)
	}
	waitRemoved(t, filepath.Join(base, "n1", "1.0"))
}

// If a user replaces the node's scratch directory with a symlink, nothing at the target is
// removed.
func TestScratch_IgnoresSymlink(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	base := scratchBase(t, "/dev/shm")
	others := t.TempDir()
	for _, name := range []string{"alice", "1.0"} {
		if err := os.Mkdir(filepath.Join(others, name), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink(others, filepath.Join(base, "n1")); err != nil {
		t.Fatal(err)
	}
	s.launch(1, "true", withScratch(base))
	if r := s.waitReleased(1); !r.Failed {
		t.Errorf("job ran in a symlinked scratch directory: %v", r)
	}
	s.send(&pb.ToNode{Config: newConfig(0, settings.Node{ScratchDir: base})})
	size, err := inventory.DiskMB(base)
	if err != nil {
		t.Fatal(err)
	}
	s.waitFor("size of the scratch directory", func() bool { return s.hello.Inventory.TmpDiskMb == size })
	s.stop() // waits for pending removals
	for _, name := range []string{"alice", "1.0"} {
		if _, err := os.Stat(filepath.Join(others, name)); err != nil {
			t.Error(err)
		}
	}
}

// A node that cannot create a job's scratch directory is drained.
func TestScratch_FailureDrainsNode(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	open := scratchBase(t, "")
	if err := os.Chmod(open, 0o777); err != nil {
		t.Fatal(err)
	}
	for id, base := range []string{filepath.Join(open, "nowhere"), open} {
		s.launch(uint32(id+1), "true", withScratch(base))
		s.waitReleased(uint32(id + 1))
		s.mu.Lock()
		last := s.reports[len(s.reports)-1]
		s.mu.Unlock()
		if !last.Failed || !last.NodeFault || !strings.Contains(last.DrainReason, base) {
			t.Errorf("job with scratch base %s: got %v, want a failure that drains the node", base, last)
		}
	}
}

// The node keeps its data and programs below the directory that the job gets to itself.
func TestPrivateDirectories_LeftoversStayForTheirTime(t *testing.T) {
	t.Parallel()
	needRoot(t)
	s := newTestNode(t)
	byDefault := func(l *pb.Launch, _ *job.Request) {
		l.Scratch = &pb.Scratch{Private: job.DefaultPrivateDirs(), PrivateByDefault: true, KeepLeftoversS: 3600}
	}
	s.launch(1, "echo result > /tmp/muster-result", byDefault)
	left := s.waitReleased(1).GetLeftovers().GetDir()
	s.launch(2, "cat "+left+"/_tmp/muster-result; ls /tmp/muster-result 2> /dev/null", stdout("o"), byDefault)
	if r := s.waitReleased(2); s.output("o") != "result\n" || r.Leftovers != nil {
		t.Fatalf("the next job printed %q and reported %v, want the file from %q and no leftovers", s.output("o"), r, left)
	}
	s.node.scratch.RemoveExpired(time.Now().Add(59 * time.Minute))
	if _, err := os.Stat(left); err != nil {
		t.Error(err)
	}
	s.node.scratch.RemoveExpired(time.Now().Add(61 * time.Minute))
	waitRemoved(t, left)
}
