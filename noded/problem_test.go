package noded

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"
)

// fullDisk makes writes to the node's journal fail until the returned function is called.
func fullDisk(t *testing.T, dir string) (restore func()) {
	t.Helper()
	name := filepath.Join(dir, "journal")
	blocker := filepath.Join(dir, "journal.new")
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
	if err := os.Mkdir(blocker, 0o700); err != nil { // also prevent the file from being rewritten
		t.Fatal(err)
	}
	return func() {
		if err := os.Remove(blocker); err != nil {
			t.Error(err)
		}
	}
}

// The journal fails while a job is running.
func TestJournalFailure_SetsProblem(t *testing.T) {
	// Not parallel: it replaces a file descriptor of the process.
	s := newTestNode(t)
	restore := fullDisk(t, s.cfg.DataDir)
	s.launch(1, "true")
	s.waitFor("hello reporting a problem", func() bool { return s.hello.Problem != "" })
	if len(s.reports) > 0 {
		t.Errorf("sent reports that are not on disk: %v", s.reports)
	}
	restore()
	if r := s.waitReleased(1); !r.Ended || r.ExitCode != 0 {
		t.Errorf("report %v", r)
	}
	s.waitFor("hello without a problem", func() bool { return s.hello.Problem == "" })
}

// A report that could not be journaled before shutdown is reconstructed after the restart.
func TestJournalFailure_ReportSurvivesRestart(t *testing.T) {
	// Not parallel: it replaces a file descriptor of the process.
	s := newTestNode(t)
	restore := fullDisk(t, s.cfg.DataDir)
	s.launch(1, "exit 3")
	s.waitFor("hello reporting a problem", func() bool { return s.hello.Problem != "" })
	s.stop()
	restore()
	s.start()
	if r := s.waitReleased(1); !r.Ended || r.ExitCode != 3 {
		t.Errorf("report %v", r)
	}
}
