package noded

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"muster/api/pb"
	"muster/job"
	"muster/noded/inventory"
)

// scratchBase makes a directory for what jobs have for themselves.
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

func scratch(base string, private ...string) option {
	return func(l *pb.Launch, _ *job.Request) { l.Scratch = &pb.Scratch{Base: base, Private: private} }
}

// gone waits until a file is no more.
func gone(t *testing.T, name string) {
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

// TestPrivateDirectories runs two jobs that see a /tmp and a /dev/shm of their own, where
// this node has its scripts and programs, and starts the daemon anew meanwhile.
func TestPrivateDirectories(t *testing.T) {
	needRoot(t)
	s := newSite(t)
	base := scratchBase(t, "")
	own := scratch(base, "/tmp", "/dev/shm")
	s.launch(1, `echo secret > /tmp/muster-mine; echo secret > /dev/shm/muster-mine; : > $MUSTER_SCRATCH/f; echo up
		while [ ! -e $MUSTER_SCRATCH/go ]; do sleep 0.02; done; cat /tmp/muster-mine; stat -c %U /tmp`, stdout("o1"), own)
	s.appears("o1", "up")
	s.launch(2, `ls /tmp /dev/shm; echo x > /tmp/x && echo writes; ls `+filepath.Join(base, "n1", "1.0", "scratch")+` || echo kept`, stdout("o2"), own)
	s.released(2)
	if out := s.output("o2"); strings.Contains(out, "mine") || !strings.Contains(out, "writes") || !strings.Contains(out, "kept") {
		t.Errorf("a job beside the first sees %q", out)
	}
	for _, name := range []string{"/tmp/muster-mine", "/dev/shm/muster-mine"} {
		if _, err := os.Stat(name); err == nil {
			t.Errorf("the job's own file is %s on the node", name)
			os.Remove(name)
		}
	}
	s.stop()
	s.mu.Lock()
	s.full = &pb.Desired{Full: true, Keep: []*pb.Attempt{{Job: 1}}}
	s.mu.Unlock()
	s.start()
	if err := os.WriteFile(filepath.Join(base, "n1", "1.0", "scratch", "go"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	if r := s.released(1); r.ExitCode != 0 || !strings.HasSuffix(s.output("o1"), "secret\nnobody\n") {
		t.Errorf("reported %v, output %q", r, s.output("o1"))
	}
	if left, err := os.ReadDir(filepath.Join(base, "n1")); err != nil || len(left) > 0 {
		t.Errorf("left of the jobs: %v, %v", left, err)
	}
}

// TestScratchThatNobodyRemembers is removed, and the disk that jobs have is that of
// their scratch directories.
func TestScratchThatNobodyRemembers(t *testing.T) {
	s := newSite(t)
	base := scratchBase(t, memoryDir)
	old := filepath.Join(base, "n1", "7.0", "scratch")
	if err := os.MkdirAll(old, 0o755); err != nil {
		t.Fatal(err)
	}
	s.launch(1, "echo up; while [ ! -e $MUSTER_SCRATCH/go ]; do sleep 0.02; done", stdout("o"), scratch(base))
	s.appears("o", "up")
	s.tell(&pb.ToNode{Welcome: &pb.Welcome{Scratch: base}})
	size, err := inventory.DiskMB(base)
	if err != nil {
		t.Fatal(err)
	}
	s.wait("size of the scratch directory", func() bool { return s.hello.Found.TmpDiskMb == size })
	gone(t, filepath.Join(base, "n1", "7.0"))
	if err := os.WriteFile(filepath.Join(base, "n1", "1.0", "scratch", "go"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	s.released(1)
	gone(t, filepath.Join(base, "n1", "1.0"))
}

// TestScratchOfSomebodyElse: a link that a user has put in the place of the node's directory
// leads to nothing that is removed.
func TestScratchOfSomebodyElse(t *testing.T) {
	s := newSite(t)
	base := scratchBase(t, memoryDir)
	others := t.TempDir()
	for _, name := range []string{"alice", "1.0"} {
		if err := os.Mkdir(filepath.Join(others, name), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink(others, filepath.Join(base, "n1")); err != nil {
		t.Fatal(err)
	}
	s.launch(1, "true", scratch(base))
	if r := s.released(1); !r.Failed {
		t.Errorf("a job had its directory there: %v", r)
	}
	s.tell(&pb.ToNode{Welcome: &pb.Welcome{Scratch: base}})
	size, err := inventory.DiskMB(base)
	if err != nil {
		t.Fatal(err)
	}
	s.wait("size of the scratch directory", func() bool { return s.hello.Found.TmpDiskMb == size })
	s.stop() // it waits for what is being removed
	for _, name := range []string{"alice", "1.0"} {
		if _, err := os.Stat(filepath.Join(others, name)); err != nil {
			t.Error(err)
		}
	}
}

// TestNoScratchNoJobs: a node that can't give a job what it was promised takes no more.
func TestNoScratchNoJobs(t *testing.T) {
	s := newSite(t)
	open := scratchBase(t, "")
	if err := os.Chmod(open, 0o777); err != nil {
		t.Fatal(err)
	}
	for id, base := range []string{filepath.Join(open, "nowhere"), open} {
		s.launch(uint32(id+1), "true", scratch(base))
		s.released(uint32(id + 1))
		s.mu.Lock()
		last := s.reports[len(s.reports)-1]
		s.mu.Unlock()
		if !last.Failed || !strings.Contains(last.Drain, base) {
			t.Errorf("a job that was to have a directory in %s: %v", base, last)
		}
	}
}
