package dirtree

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// The tree has deep nesting, unreadable directories, symbolic links and colliding names.
func TestRemoveTree(t *testing.T) {
	dir := t.TempDir()
	outside := filepath.Join(dir, "outside")
	root := filepath.Join(dir, "root")
	if err := os.MkdirAll(filepath.Join(outside, "d"), 0o755); err != nil {
		t.Fatal(err)
	}
	for _, d := range []string{"a/b/c", "closed/e", ".moved1/x", "many"} {
		if err := os.MkdirAll(filepath.Join(root, d), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	for i := range 3000 {
		if err := os.WriteFile(filepath.Join(root, "many", strings.Repeat("f", i%200+1)+string(rune('a'+i/200))), nil, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink(outside, filepath.Join(root, "a", "link")); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(filepath.Join(root, "closed"), 0); err != nil {
		t.Fatal(err)
	}
	deep, err := unix.Open(filepath.Join(root, "a"), unix.O_PATH|unix.O_DIRECTORY, 0)
	for range 2000 {
		if err != nil {
			t.Fatal(err)
		}
		if err = unix.Mkdirat(deep, "deep", 0o755); err == nil {
			var next int
			next, err = unix.Openat(deep, "deep", unix.O_PATH|unix.O_DIRECTORY, 0)
			unix.Close(deep)
			deep = next
		}
	}
	unix.Close(deep)
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	few := limit
	few.Cur = 200
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &few); err != nil {
		t.Fatal(err)
	}
	defer unix.Setrlimit(unix.RLIMIT_NOFILE, &limit)
	if err := Remove(root); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Lstat(root); !os.IsNotExist(err) {
		t.Errorf("the directory is left: %v", err)
	}
	if _, err := os.Stat(filepath.Join(outside, "d")); err != nil {
		t.Errorf("the target of a symbolic link was removed: %v", err)
	}
	if err := Remove(root); err != nil {
		t.Errorf("Remove of a missing directory: %v", err)
	}
}

// A mount inside the tree is detached, and its contents are kept.
func TestRemoveTreeWithMounts(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("needs root: mounts")
	}
	dir := t.TempDir()
	outside := filepath.Join(dir, "outside")
	root := filepath.Join(dir, "root")
	for _, d := range []string{filepath.Join(outside, "d"), filepath.Join(root, "a/b"), filepath.Join(root, "c")} {
		if err := os.MkdirAll(d, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // the thread and its mount namespace end with the goroutine
		err := errors.Join(unix.Unshare(unix.CLONE_NEWNS), unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""))
		for _, at := range []string{"a/b", "c"} {
			if err == nil {
				err = unix.Mount(outside, filepath.Join(root, at), "", unix.MS_BIND, "")
			}
		}
		if err == nil {
			err = Remove(root)
		}
		done <- err
	}()
	if err := <-done; err != nil {
		t.Error(err)
	}
	if _, err := os.Lstat(root); !os.IsNotExist(err) {
		t.Errorf("the directory is left: %v", err)
	}
	if _, err := os.Stat(filepath.Join(outside, "d")); err != nil {
		t.Errorf("the contents of the mount were removed: %v", err)
	}
}

func TestRemove_NeedsNoRenameFlags(t *testing.T) {
	root := t.TempDir()
	if err := os.MkdirAll(filepath.Join(root, ".moved1/a/b/c"), 0o755); err != nil {
		t.Fatal(err)
	}
	// Like NFS, the filter refuses renameat2 with any flag.
	const flagsOffset = 48 // of args[4] in struct seccomp_data
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS},
		{Code: unix.BPF_JMP | unix.BPF_JEQ, K: unix.SYS_RENAMEAT2, Jf: 3},
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: flagsOffset},
		{Code: unix.BPF_JMP | unix.BPF_JEQ, K: 0, Jt: 1},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ERRNO | uint32(unix.EINVAL)},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	runtime.LockOSThread() // the thread and its filter end with the test
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		t.Fatal(err)
	}
	if _, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, 0, uintptr(unsafe.Pointer(&program))); errno != 0 {
		t.Fatal(errno)
	}
	if err := Remove(root); err != nil {
		t.Error(err)
	}
	if _, err := os.Lstat(root); !os.IsNotExist(err) {
		t.Errorf("the directory is left: %v", err)
	}
}
