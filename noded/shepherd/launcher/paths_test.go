package launcher

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"muster/noded/shepherd"

	"golang.org/x/sys/unix"
)

// succeeds runs a script as the user nobody and reports whether it started and exited with status
// 0.
func succeeds(t *testing.T, script string, edit func(*shepherd.Spec)) bool {
	t.Helper()
	c, _ := serve(t)
	s := newSpec("/", 1, script)
	s.UID = 65534
	s.GID = 65534
	s.Stdout = os.DevNull
	edit(s)
	c.Launch(s)
	for {
		switch e, err := c.Next(); {
		case err != nil:
			t.Fatal(err)
		case e.Failed != nil:
			return false
		case e.Exited != nil:
			return e.Exited.Status == 0
		}
	}
}

// privateFile creates a file protected only by an inaccessible ancestor directory, as in a home
// directory.
func privateFile(t *testing.T) (dir, file string) {
	t.Helper()
	if os.Getuid() != 0 {
		t.Skip("needs root to run jobs as another user")
	}
	home := t.TempDir()
	dir = filepath.Join(home, "work")
	file = filepath.Join(home, "work", "private-file")
	if err := errors.Join(os.Chmod(home, 0o700), os.Mkdir(dir, 0), os.Chmod(dir, 0o777), os.WriteFile(file, nil, 0o644)); err != nil {
		t.Fatal(err)
	}
	return dir, file
}

func TestLaunch_RejectsUnsafePaths(t *testing.T) {
	dir, file := privateFile(t)
	held, err := os.Open(file) // as the shepherd holds every job's output
	if err != nil {
		t.Fatal(err)
	}
	defer held.Close()
	other := exec.Command("sleep", "300")
	other.Dir = dir
	if err := other.Start(); err != nil {
		t.Fatal(err)
	}
	defer other.Wait()
	defer other.Process.Kill()
	proc := fmt.Sprintf("/proc/%d/", other.Process.Pid)
	for name, c := range map[string]struct {
		script string
		edit   func(*shepherd.Spec)
		want   bool
	}{
		"workdir via another process":   {"test -e private-file", func(s *shepherd.Spec) { s.Dir = proc + "cwd" }, false},
		"stdin via another process":     {"true", func(s *shepherd.Spec) { s.Stdin = proc + "cwd/private-file" }, false},
		"stdout via another process":    {"true", func(s *shepherd.Spec) { s.Stdout = proc + "cwd/new/out" }, false},
		"TMPDIR via another process":    {"test $TMPDIR != /tmp", func(s *shepherd.Spec) { s.Env = []byte("TMPDIR=" + proc + "cwd/tmp") }, false},
		"memory map of another process": {"true", func(s *shepherd.Spec) { s.Stdin = proc + "maps" }, false},
		"a file of the shepherd":        {"true", func(s *shepherd.Spec) { s.Stdin = fmt.Sprint("/dev/fd/", held.Fd()) }, false},
		"a kernel setting": {"true", func(s *shepherd.Spec) {
			s.Stdout = "/proc/sys/kernel/domainname"
			s.Stderr = os.DevNull
		}, false},
		"a device": {"true", func(s *shepherd.Spec) { s.Stdin = "/dev/ptmx" }, false},
		"harmless devices": {"true", func(s *shepherd.Spec) {
			s.Stdin = "/dev/zero"
			s.Stdout = "/dev/stdout"
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			if got := succeeds(t, c.script, c.edit); got != c.want {
				t.Errorf("job succeeded = %t, want %t", got, c.want)
			}
		})
	}
}

func TestLaunch_MissingWorkDirDoesNotLeadToSharedOne(t *testing.T) {
	dir, _ := privateFile(t)
	if !succeeds(t, "test ! -w .", func(s *shepherd.Spec) { s.Dir = filepath.Join(dir, "missing") }) {
		t.Error("the job runs in a directory in which ordinary users can plant files")
	}
}

// Merely opening a device, such as a watchdog, can do harm.
func TestLaunch_FailedExecOpensNothingAsRoot(t *testing.T) {
	_, file := privateFile(t)
	events, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(events)
	if _, err := unix.InotifyAddWatch(events, file, unix.IN_OPEN); err != nil {
		t.Fatal(err)
	}
	succeeds(t, "", func(s *shepherd.Spec) { s.Path = file })
	if _, err := unix.Read(events, make([]byte, 256)); err != unix.EAGAIN {
		t.Errorf("a file inaccessible to the user was opened (%v)", err)
	}
}
