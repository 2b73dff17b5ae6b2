package noded

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"muster/gres/topo"
)

// A program's own error comes first and must not be what the node says.
func TestAFailedGPUTakesTheNodeOutOfService(t *testing.T) {
	s := newSite(t)
	for _, xid := range []uint64{31, 79} {
		s.node.gpuFailed(t.Context(), &topo.NVIDIAError{UUID: "GPU-a", XID: xid})
	}
	s.wait("the node's word that a GPU failed", func() bool { return strings.Contains(s.hello.Problem, "GPU GPU-a failed with Xid 79") })
}

// fullDisk makes writes to the node's journal fail until the returned function is called.
func fullDisk(t *testing.T, dir string) (mend func()) {
	t.Helper()
	name := filepath.Join(dir, "journal")
	inTheWay := filepath.Join(dir, "journal.new")
	full, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer full.Close()
	open, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		t.Fatal(err)
	}
	found := 0
	for _, e := range open {
		fd, _ := strconv.Atoi(e.Name())
		if at, err := os.Readlink("/proc/self/fd/" + e.Name()); err == nil && at == name {
			found++
			if err := unix.Dup3(int(full.Fd()), fd, unix.O_CLOEXEC); err != nil {
				t.Fatal(err)
			}
		}
	}
	if found != 1 {
		t.Fatalf("%s is open %d times", name, found)
	}
	if err := os.Mkdir(inTheWay, 0o700); err != nil { // nor can the file be written anew
		t.Fatal(err)
	}
	return func() {
		if err := os.Remove(inTheWay); err != nil {
			t.Error(err)
		}
	}
}

// TestNodeTakesNoWorkWhileItCanNotReport has the journal fail under a job.
func TestNodeTakesNoWorkWhileItCanNotReport(t *testing.T) {
	s := newSite(t)
	mend := fullDisk(t, s.cfg.DataDir)
	s.launch(1, "true")
	s.wait("the node's word that it is unfit", func() bool { return s.hello.Problem != "" })
	if len(s.reports) > 0 {
		t.Errorf("reported what is not on disk: %v", s.reports)
	}
	mend()
	if r := s.released(1); !r.Ended || r.ExitCode != 0 {
		t.Errorf("report %v", r)
	}
	s.wait("the node's word that it is well", func() bool { return s.hello.Problem == "" })
}

// TestNodeEndsWhileItCanNotReport: what could not be written is found out again.
func TestNodeEndsWhileItCanNotReport(t *testing.T) {
	s := newSite(t)
	mend := fullDisk(t, s.cfg.DataDir)
	s.launch(1, "exit 3")
	s.wait("the node's word that it is unfit", func() bool { return s.hello.Problem != "" })
	s.stop()
	mend()
	s.start()
	if r := s.released(1); !r.Ended || r.ExitCode != 3 {
		t.Errorf("report %v", r)
	}
}
