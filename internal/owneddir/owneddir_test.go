package owneddir

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
)

func TestCheck(t *testing.T) {
	for _, c := range []struct {
		name      string
		setup     string // shell commands that change the tree a/b/dir
		needsRoot bool
		isSafe    bool
	}{
		{"private", "true", false, true},
		{"sticky ancestor", "chmod 1777 a", false, true},
		{"linked ancestor", "mv a real && ln -s real a", false, true},
		{"link with a parent reference", "mkdir -p x/y && mv a x/real && ln -s x/y z && ln -s z/../real a", false, true},
		{"writable ancestor", "chmod 777 a", false, false},
		{"writable directory", "chmod 1777 a/b/dir", false, false},
		{"link as the directory", "mv a/b/dir real && ln -s $PWD/real a/b/dir", false, false},
		{"link into a writable directory", "mkdir -m 777 open && mv a open && ln -s $PWD/open/a a", false, false},
		{"link in a sticky directory", "mv a/b real && ln -s ../real a/b && chmod 1777 a", false, false},
		{"link loop", "rm -r a && ln -s a a", false, false},
		{"group-writable ancestor", "chmod 775 a", true, false},
		{"ancestor of a user", "chown 65534 a", true, false},
		{"directory of a user", "chown 65534 a/b/dir", true, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.needsRoot && os.Geteuid() != 0 {
				t.Skip("needs root")
			}
			t.Chdir(t.TempDir())
			if out, err := exec.Command("sh", "-c", "umask 022 && mkdir -p a/b/dir && "+c.setup).CombinedOutput(); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
			for name, f := range map[string]func(string) error{
				"Check":  Check,
				"Ensure": Ensure,
				"Remove": func(dir string) error { return Remove(dir + "/child") },
			} {
				if err := f("a/b/dir"); (err == nil) != c.isSafe || errors.Is(err, fs.ErrNotExist) {
					t.Errorf("%s: got %v, want success: %t", name, err, c.isSafe)
				}
			}
		})
	}
}

func TestEnsureAll_IgnoresUmask(t *testing.T) {
	top := t.TempDir()
	defer syscall.Umask(syscall.Umask(0o077))
	if err := EnsureAll(filepath.Join(top, "a", "b")); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"a", "a/b"} {
		if info, err := os.Stat(filepath.Join(top, name)); err != nil || info.Mode().Perm() != Mode {
			t.Errorf("%s: got %v, %v, want mode %o", name, info, err, Mode)
		}
	}
}

func TestEnsureAll_CreatesNothingBelowUnsafeDirectory(t *testing.T) {
	top := t.TempDir()
	if err := os.Chmod(top, 0o777); err != nil {
		t.Fatal(err)
	}
	if err := EnsureAll(filepath.Join(top, "a", "b")); err == nil {
		t.Error("got no error")
	}
	if left, err := os.ReadDir(top); err != nil || len(left) > 0 {
		t.Errorf("created %v (%v)", left, err)
	}
}
