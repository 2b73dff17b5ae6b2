// Package owneddir creates directories whose ownership a daemon relies on.
package owneddir

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// Ensure creates a directory that users can traverse but not list. It rejects an existing directory
// owned by another user.
func Ensure(dir string) error {
	if err := os.Mkdir(dir, 0o711); err != nil && !errors.Is(err, os.ErrExist) {
		return fmt.Errorf("create directory: %w", err)
	}
	if err := Check(dir); err != nil {
		return err
	}
	if err := os.Chmod(dir, 0o711); err != nil {
		return fmt.Errorf("set directory permissions: %w", err)
	}
	return nil
}

// Check returns an error unless dir is a directory, not a symlink, owned by the daemon's user.
func Check(dir string) error {
	var st unix.Stat_t
	if err := unix.Lstat(dir, &st); err != nil {
		return fmt.Errorf("directory %s: %w", dir, err)
	}
	if st.Mode&unix.S_IFMT != unix.S_IFDIR || int(st.Uid) != os.Geteuid() {
		return fmt.Errorf("%s is not a directory owned by the node daemon; remove it", dir)
	}
	return nil
}

// CreateFor creates a directory that only the given user can access. Users must not be able to write
// to its parent.
func CreateFor(dir string, uid, gid uint32) error {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	return Chown(dir, uid, gid)
}

// Chown gives a file to a user without following a symlink. It does nothing without root, because jobs
// then run as the daemon's user.
func Chown(name string, uid, gid uint32) error {
	if os.Geteuid() != 0 {
		return nil
	}
	return os.Lchown(name, int(uid), int(gid))
}
