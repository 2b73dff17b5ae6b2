package shepherd

import (
	"errors"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// A launching thread has the user's ids for files, but it is still a thread of the shepherd:
// /proc/self leads to the open files of all jobs, /proc/sys goes by its effective uid, which is
// root's, and the job's device rules do not apply to it. So paths that a user names are opened by
// the functions of this file.

var (
	errProc   = errors.New("it is in /proc: redirect to it in the job's own command")
	errDevice = errors.New("it is a device: redirect to it in the job's own command")
)

// Major numbers of the character devices that may be standard streams (the kernel's devices.txt).
const (
	memoryMajor = 1 // null, zero, urandom
	ptsMajor    = 136
)

// openPath is open(2) that follows no magic link, such as /proc/PID/cwd or /proc/self/fd/N.
func openPath(name string, flags int) (int, error) {
	how := unix.OpenHow{Flags: uint64(flags | unix.O_CLOEXEC), Resolve: unix.RESOLVE_NO_MAGICLINKS}
	if flags&unix.O_CREAT != 0 {
		how.Mode = 0o666
	}
	fd, err := unix.Openat2(unix.AT_FDCWD, name, &how)
	if err == unix.ENOSYS { // before Linux 5.6; docs/security.md says what stays open there
		return unix.Open(name, int(how.Flags), uint32(how.Mode))
	}
	return fd, err
}

// openStream opens a file as a standard stream of a job.
func openStream(name string, flags int) (int, error) {
	switch name {
	case "/dev/stdin", "/dev/stdout", "/dev/stderr": // the job has none yet
		name = os.DevNull
	}
	fd, err := openPath(name, flags|unix.O_NOCTTY)
	if err != nil || name == os.DevNull {
		return fd, err
	}
	if err := checkStream(fd); err != nil {
		unix.Close(fd)
		return -1, err
	}
	return fd, nil
}

// checkStream refuses a file that the job itself might not have been allowed to open.
func checkStream(fd int) error {
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		return err
	}
	kind := st.Mode & unix.S_IFMT
	major := unix.Major(uint64(st.Rdev))
	if kind == unix.S_IFBLK || kind == unix.S_IFCHR && major != memoryMajor && major != ptsMajor {
		return errDevice
	}
	var fs unix.Statfs_t
	if unix.Fstatfs(fd, &fs) == nil && fs.Type == unix.PROC_SUPER_MAGIC { // for which it never fails
		return errProc
	}
	return nil
}

// changeDir is chdir(2) by way of openPath.
func changeDir(name string) error {
	fd, err := openPath(name, unix.O_PATH|unix.O_DIRECTORY)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	return unix.Fchdir(fd)
}

// makeDir is mkdir(2) by way of openPath.
func makeDir(name string, mode uint32) error {
	parent, last := filepath.Split(strings.TrimRight(name, "/"))
	fd, err := openPath(parent+".", unix.O_PATH|unix.O_DIRECTORY)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	return unix.Mkdirat(fd, last, mode)
}
