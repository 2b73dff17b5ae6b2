// Package owneddir owns the rule for the directories in which a daemon may keep files: no other user can
// write to them, or change where their paths lead.
//
// Each directory on the path must belong to root or the daemon's user, and be writable by nobody else.
// The exception is a sticky directory such as /tmp, in which the next element must be a directory of
// one of those two users. An administrator may clear such a directory at any time, and a user may then
// recreate its contents. Callers therefore check a path for each use, and not only at startup.
package owneddir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"muster/internal/dirtree"
)

// Mode lets users traverse a directory but not list it.
const Mode = 0o711

// Check returns an error unless dir is a directory, not a symlink, that follows the package's rule and
// belongs to the daemon's user. The error matches fs.ErrNotExist if dir is missing.
func Check(dir string) error {
	if err := CheckPath(dir); err != nil {
		return err
	}
	return checkPrivate(dir)
}

// CheckPath returns an error if another user can change where path leads. Unlike Check, it accepts a
// last element that belongs to a user.
func CheckPath(path string) error {
	_, err := newWalker(os.Geteuid()).resolve(path)
	return err
}

// CheckFile returns an error if another user can change where path leads, or the file that it leads to.
func CheckFile(path string) error {
	w := newWalker(os.Geteuid())
	resolved, err := w.resolve(path)
	if err != nil {
		return err
	}
	info, err := os.Lstat(resolved)
	if err == nil && (!w.trusts(info) || w.othersCanWrite(info)) {
		return fmt.Errorf("another user can change %s; give it to root, and run chmod go-w on it", resolved)
	}
	return err
}

// Open returns a handle to a directory that passes Check.
func Open(dir string) (*os.Root, error) {
	if err := Check(dir); err != nil {
		return nil, err
	}
	return os.OpenRoot(dir)
}

// Ensure creates dir unless it exists, checks it, and gives it Mode. Its parent must exist.
func Ensure(dir string) error {
	w := newWalker(os.Geteuid())
	parent, err := w.resolve(filepath.Dir(dir))
	if err != nil {
		return err
	}
	w.creates = true
	dir = filepath.Join(parent, filepath.Base(dir))
	if _, err := w.enter(parent, dir); err != nil {
		return err
	}
	if err := checkPrivate(dir); err != nil {
		return err
	}
	return setMode(dir)
}

// EnsureAll is like Ensure for a path that an administrator has configured. It also creates missing
// parents, and dir may be a symlink.
func EnsureAll(dir string) error {
	w := newWalker(os.Geteuid())
	w.creates = true
	resolved, err := w.resolve(dir)
	if err != nil {
		return err
	}
	if err := checkPrivate(resolved); err != nil {
		return err
	}
	return setMode(resolved)
}

// setMode gives dir Mode. It writes nothing if dir has it, since a write may wait for the disk.
func setMode(dir string) error {
	if info, err := os.Stat(dir); err != nil || info.Mode().Perm() == Mode {
		return err
	}
	return os.Chmod(dir, Mode)
}

// Remove removes dir and whatever users have put in it, if its parent passes Check. A missing dir or
// parent is not an error.
func Remove(dir string) error {
	err := Check(filepath.Dir(dir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return dirtree.Remove(dir)
}

// CreateFor creates a directory that only the given user can access, in a parent that passes Check. The
// daemon must not use its contents.
func CreateFor(dir string, uid, gid uint32) error {
	parent, err := Open(filepath.Dir(dir))
	if err != nil {
		return err
	}
	defer parent.Close()
	name := filepath.Base(dir)
	if err := parent.Mkdir(name, 0o700); err != nil || os.Geteuid() != 0 {
		return err
	}
	return parent.Lchown(name, int(uid), int(gid))
}

// CreateFileFor creates a file in dir, which must not exist, and gives it to a user. The file remains if
// writing fails. An executable file can be run as soon as this returns.
func CreateFileFor(dir *os.Root, name string, data []byte, perm fs.FileMode, uid, gid uint32) error {
	f, err := dir.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, perm)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err == nil && perm&0o111 != 0 {
		if f, err = reopenWithoutWriters(dir, name, f); err != nil {
			return err
		}
	}
	if os.Geteuid() == 0 {
		err = errors.Join(err, f.Chown(int(uid), int(gid)))
	}
	return errors.Join(err, f.Close())
}

// reopenWithoutWriters closes f, and opens the file for reading once no process has a copy of f. A child that is forked while
// f is open has one until its exec, and meanwhile running the file fails with ETXTBSY (go.dev/issue/22315).
//
// The lock lasts until the last copy is closed. Holding syscall.ForkLock instead would wait for any stalled exec.
func reopenWithoutWriters(dir *os.Root, name string, f *os.File) (*os.File, error) {
	if err := errors.Join(syscall.Flock(int(f.Fd()), syscall.LOCK_EX), f.Close()); err != nil {
		return nil, fmt.Errorf("lock and close %s: %w", f.Name(), err)
	}
	f, err := dir.Open(name)
	if err != nil {
		return nil, err
	}
	// Unlock explicitly, because a child may inherit this descriptor too, and scripts lock themselves.
	if err := errors.Join(syscall.Flock(int(f.Fd()), syscall.LOCK_SH), syscall.Flock(int(f.Fd()), syscall.LOCK_UN)); err != nil {
		f.Close()
		return nil, fmt.Errorf("wait for the writers of %s: %w", f.Name(), err)
	}
	return f, nil
}

// Chown gives a file to a user without following a symlink. It does nothing without root, because jobs
// then run as the daemon's user.
func Chown(name string, uid, gid uint32) error {
	if os.Geteuid() != 0 {
		return nil
	}
	return os.Lchown(name, int(uid), int(gid))
}
