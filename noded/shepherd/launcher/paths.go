package launcher

import (
	"errors"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"muster/internal/sharedpath"
	"muster/noded/shepherd"
)

// A launch thread has the user's effective IDs but is still a thread of the shepherd: /proc/self
// exposes the open files of all jobs, and the job's device restrictions do not apply. User-supplied
// paths must therefore be opened through the functions in this file.

var (
	errProc   = errors.New("files in /proc are not allowed; redirect inside the job's script instead")
	errDevice = errors.New("device files are not allowed; redirect inside the job's script instead")
)

// Major numbers of the character devices allowed as standard streams (see the kernel's
// devices.txt).
const (
	memoryMajor = 1 // null, zero, urandom
	ptsMajor    = 136
)

// openPath is like open(2) but does not follow magic links such as /proc/PID/cwd or
// /proc/self/fd/N.
func openPath(name string, flags int) (int, error) {
	how := unix.OpenHow{Flags: uint64(flags | unix.O_CLOEXEC), Resolve: unix.RESOLVE_NO_MAGICLINKS}
	if flags&unix.O_CREAT != 0 {
		how.Mode = 0o666
	}
	fd, err := unix.Openat2(unix.AT_FDCWD, name, &how)
	if err == unix.ENOSYS { // before Linux 5.6; see docs/admin/security.md for the remaining risk
		return unix.Open(name, int(how.Flags), uint32(how.Mode))
	}
	return fd, err
}

// paths opens the paths of one launch.
type paths struct {
	// isRoots is set if the job is root's. No permission then keeps another user's link from leading it anywhere.
	isRoots bool
}

func pathsOf(s *shepherd.Spec) paths { return paths{isRoots: s.GuardsPaths && s.UID == 0} }

// open is like openPath. openat2 can refuse all links but not those of some owners, so root's paths are resolved name
// by name, through descriptors.
func (p paths) open(name string, flags int) (int, error) {
	if !p.isRoots || name == os.DevNull {
		return openPath(name, flags)
	}
	var file *os.File
	var err error
	if flags&unix.O_CREAT != 0 {
		file, err = sharedpath.OpenFile(name, flags, 0o666)
	} else {
		file, err = sharedpath.Open(name, flags)
	}
	if err != nil {
		return -1, asErrno(err)
	}
	defer file.Close()
	return unix.FcntlInt(file.Fd(), unix.F_DUPFD_CLOEXEC, 3)
}

// asErrno returns the error of the system call that has failed, if there is one.
func asErrno(err error) error {
	if errno, ok := errors.AsType[unix.Errno](err); ok {
		return errno
	}
	return err
}

// openStream opens a file for use as a job's standard stream.
func (p paths) openStream(name string, flags int) (int, error) {
	switch name {
	case "/dev/stdin", "/dev/stdout", "/dev/stderr": // the job has no streams yet
		name = os.DevNull
	}
	fd, err := p.open(name, flags|unix.O_NOCTTY)
	if err != nil || name == os.DevNull {
		return fd, err
	}
	if err := checkStream(fd); err != nil {
		unix.Close(fd)
		return -1, err
	}
	return fd, nil
}

// checkStream rejects a file that the job itself might not be allowed to open.
func checkStream(fd int) error {
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		return err
	}
	kind := st.Mode & unix.S_IFMT
	major := unix.Major(uint64(st.Rdev))
	isAllowedCharDevice := major == memoryMajor || major == ptsMajor
	if kind == unix.S_IFBLK || kind == unix.S_IFCHR && !isAllowedCharDevice {
		return errDevice
	}
	var fs unix.Statfs_t
	if unix.Fstatfs(fd, &fs) == nil && fs.Type == unix.PROC_SUPER_MAGIC { // fstatfs never fails on procfs
		return errProc
	}
	return nil
}

// changeDir is like chdir(2) but resolves the path with open.
func (p paths) changeDir(name string) error {
	fd, err := p.open(name, unix.O_PATH|unix.O_DIRECTORY)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	return unix.Fchdir(fd)
}

// makeDir is like mkdir(2) but resolves the parent with openPath.
func makeDir(name string, mode uint32) error {
	parent, last := filepath.Split(strings.TrimRight(name, "/"))
	fd, err := openPath(parent+".", unix.O_PATH|unix.O_DIRECTORY)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	return unix.Mkdirat(fd, last, mode)
}
