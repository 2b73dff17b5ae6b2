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

func TestLaunch_OutputGoesNowhereThatAnotherUserCreatedFirst(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("needs root to create the files of another user")
	}
	dir := t.TempDir()
	setup := exec.Command("sh", "-ec", `chmod 755 . ..; mkdir -m 777 open; mkdir -m 775 team; mkdir -m 770 open/dir open/dir/project team/dir
		touch open/file team/file; chmod 660 */file; ln -s ../team/file open/link; chown -hR 1001:65534 open/* team/*; chgrp 65534 team`)
	setup.Dir = dir
	if out, err := setup.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for _, c := range []struct {
		workDir, output string
		want            bool
	}{
		{"open", "open/file", false},
		{"open", "open/link", false},
		{"open", "open/dir/out", false},
		{"open", "open/dir/new/out", false},
		{"open", "open/own/out", true},
		{"open/dir", "open/dir/new/out", true},
		{"open", "open/dir/project/out", true},
		{"open", "team/dir/out", true},
		{"open", "team/file", true},
	} {
		got := succeeds(t, "true", func(s *shepherd.Spec) {
			s.GuardsPaths = true
			s.Dir = filepath.Join(dir, c.workDir)
			s.Stdout = filepath.Join(dir, c.output)
		})
		if got != c.want {
			t.Errorf("in %s with the output %s, job succeeded = %t, want %t", c.workDir, c.output, got, c.want)
		}
	}
}

func TestLaunch_RootFollowsNoLinkOfAUser(t *testing.T) {
	dir, file := privateFile(t)
	for _, owner := range []int{0, 1001} {
		link := filepath.Join(filepath.Dir(dir), fmt.Sprint("link", owner))
		if err := errors.Join(os.Symlink(dir, link), os.Lchown(link, owner, owner)); err != nil {
			t.Fatal(err)
		}
		for name, edit := range map[string]func(*shepherd.Spec){
			"working directory": func(s *shepherd.Spec) { s.Dir = link },
			"input":             func(s *shepherd.Spec) { s.Stdin = filepath.Join(link, filepath.Base(file)) },
			"output":            func(s *shepherd.Spec) { s.Stdout = link + "/new/out" },
		} {
			got := succeeds(t, "true", func(s *shepherd.Spec) {
				s.UID, s.GID = 0, 0
				s.GuardsPaths, s.RequiresDir = true, true
				edit(s)
			})
			if got != (owner == 0) {
				t.Errorf("with the %s behind a link of UID %d, job succeeded = %t", name, owner, got)
			}
		}
	}
}
