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
)

// What these tests ask for takes the shepherd's own fork, which only x86-64 has.

// The launch of job 1 has its input open on a server that stalls, and waits for a reader of its output.
func TestFileOfAStalledLaunchHoldsUpNoOther(t *testing.T) {
	s := newSite(t)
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
	s.until("job 1 opens its files", func() bool { return unix.Access(out, unix.F_OK) == nil })
	func() {
		server.Lock()
		defer server.Unlock()
		s.launch(2, "true", stdout("o2"))
		s.released(2)
	}()
	if _, err := os.ReadFile(errs); err != nil {
		t.Fatal(err)
	}
	s.released(1)
}

// The interpreter of an interpreter is first met by the kernel, as is the loader of a program.
func TestStalledExecHoldsUpItsOwnJobOnly(t *testing.T) {
	t.Setenv("GOMAXPROCS", "1") // of the shepherd, which also collects garbage all the time
	t.Setenv("GOGC", "1")
	s := newSite(t)
	var end func() // of job 2's server
	for id := range uint32(2) {
		var dir string
		dir, end = hangingDir(t) // one each: who waits for another's lookup can't be killed
		wrapper := filepath.Join(s.work, fmt.Sprint("wrapper", id))
		if err := os.WriteFile(wrapper, []byte("#!"+dir+"/sh\n"), 0o755); err != nil {
			t.Fatal(err)
		}
		s.launch(id+1, "#!"+wrapper+"\n", stdout(os.DevNull))
		s.until("the job is forked", func() bool { return childrenOf(s.shepherdPID()) > int(id) })
	}
	for id := uint32(10); id < 20; id++ {
		s.launch(id, "true", stdout(os.DevNull))
		if r := s.released(id); r.ExitCode != 0 || r.ExitSignal != 0 || r.Failed {
			t.Errorf("a job beside them: %v", r)
		}
	}
	s.tell(cancellation(1))
	if r := s.released(1); r.ExitSignal == 0 || r.Failed {
		t.Errorf("cancelled during its exec: %v", r)
	}
	end()
	if r := s.released(2); r.ExitCode == 0 || r.Failed {
		t.Errorf("job whose interpreter is gone: %v", r)
	}
}

// until waits for something that has no event.
func (s *site) until(what string, ok func() bool) {
	s.t.Helper()
	for end := time.Now().Add(30 * time.Second); !ok(); time.Sleep(2 * time.Millisecond) {
		if time.Now().After(end) {
			s.t.Fatalf("still not: %s", what)
		}
	}
}

func childrenOf(pid int) (n int) {
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
	for _, list := range lists {
		text, _ := os.ReadFile(list)
		n += len(bytes.Fields(text))
	}
	return n
}

func TestPeakMemoryIsNotTheShepherds(t *testing.T) {
	needRoot(t)
	s := newSite(t)
	s.launch(1, "#!/bin/sh\ntrue", stdout(os.DevNull))
	s.launch(2, "#!/bin/sh\ndd if=/dev/zero bs=80M count=1", stdout(os.DevNull))
	if kb := s.released(1).Usage.MaxRssKb; kb > 3<<10 {
		t.Errorf("a shell that did nothing had %d KB", kb)
	}
	if kb := s.released(2).Usage.MaxRssKb; kb < 80<<10 || kb > 90<<10 {
		t.Errorf("a short job with a buffer of 80 MB had %d KB", kb)
	}
}
