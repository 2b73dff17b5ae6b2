package noded

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/job"
	"muster/test/framework/executable"
)

// Job 1's launch has its input open on a stalled server and is waiting for a reader of its output.
func TestLaunch_StalledFileBlocksOnlyItsJob(t *testing.T) {
	// Not parallel: a hung mount could block the other tests.
	s := newTestNode(t)
	dir, server := mountStalling(t, s.work)
	out := filepath.Join(s.work, "o1")
	errs := filepath.Join(s.work, "e1")
	if err := errors.Join(os.WriteFile(filepath.Join(s.work, "in"), nil, 0o644), unix.Mkfifo(errs, 0), os.Chmod(errs, 0o666)); err != nil {
		t.Fatal(err)
	}
	s.launch(1, "true", stdout(out), func(_ *pb.Launch, r *job.Request) {
		r.Batch.Stdin = filepath.Join(dir, "in")
		r.Batch.Stderr = errs
	})
	s.poll("job 1 opens its files", func() bool { return unix.Access(out, unix.F_OK) == nil })
	func() {
		server.Lock()
		defer server.Unlock()
		s.launch(2, "true", stdout("o2"))
		s.waitReleased(2)
	}()
	if _, err := os.ReadFile(errs); err != nil {
		t.Fatal(err)
	}
	s.waitReleased(1)
}

// Only the kernel opens the interpreter of an interpreter, or the loader of a program, so the
// stall happens inside execve.
func TestLaunch_StalledExecBlocksOnlyItsJob(t *testing.T) {
	t.Setenv("GOMAXPROCS", "1") // for the shepherd, which also collects garbage constantly
	t.Setenv("GOGC", "1")
	s := newTestNode(t)
	var end func() // stops job 2's file server
	for id := range uint32(2) {
		var dir string
		dir, end = hangingDir(t) // one each: a process waiting for another's lookup cannot be killed
		wrapper := filepath.Join(s.work, fmt.Sprint("wrapper", id))
		if err := executable.Write(wrapper, []byte("#!"+dir+"/sh\n")); err != nil {
			t.Fatal(err)
		}
		s.launch(id+1, "#!"+wrapper+"\n", stdout(os.DevNull))
		s.poll("the job is forked", func() bool { return countChildren(s.shepherdPID()) > int(id) })
	}
	for id := uint32(10); id < 20; id++ {
		s.launch(id, "true", stdout(os.DevNull))
		if r := s.waitReleased(id); r.ExitCode != 0 || r.ExitSignal != 0 || r.Failed {
			t.Errorf("unaffected job: %v", r)
		}
	}
	s.send(cancellation(1))
	if r := s.waitReleased(1); r.ExitSignal == 0 || r.Failed {
		t.Errorf("cancelled during its exec: %v", r)
	}
	end()
	if r := s.waitReleased(2); r.ExitCode == 0 || r.Failed {
		t.Errorf("job whose interpreter is gone: %v", r)
	}
}

// poll waits for a condition that has no associated event.
func (s *testNode) poll(what string, ok func() bool) {
	s.t.Helper()
	for end := time.Now().Add(30 * time.Second); !ok(); time.Sleep(2 * time.Millisecond) {
		if time.Now().After(end) {
			s.t.Fatalf("timed out waiting until %s", what)
		}
	}
}

func countChildren(pid int) (n int) {
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
	for _, list := range lists {
		text, _ := os.ReadFile(list)
		n += len(bytes.Fields(text))
	}
	return n
}

func TestUsage_PeakExcludesShepherd(t *testing.T) {
	t.Parallel()
	needRoot(t)
	s := newTestNode(t)
	s.launch(1, "#!/bin/sh\ntrue", stdout(os.DevNull))
	s.launch(2, "#!/bin/sh\ndd if=/dev/zero bs=80M count=1", stdout(os.DevNull))
	if kb := s.waitReleased(1).Usage.MaxRssKb; kb > 3<<10 {
		t.Errorf("peak RSS of an idle shell = %d KB, want at most 3 MB", kb)
	}
	if kb := s.waitReleased(2).Usage.MaxRssKb; kb < 80<<10 || kb > 90<<10 {
		t.Errorf("a short job with a buffer of 80 MB had %d KB", kb)
	}
}
