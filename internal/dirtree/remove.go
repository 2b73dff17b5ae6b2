package dirtree

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// Remove deletes root and everything below it. It follows no symbolic links and detaches mounts
// instead of descending into them. It keeps at most two directories open at any nesting depth, by
// moving non-empty subdirectories up to root and emptying them there. Entries that disappear
// concurrently are not an error.
func Remove(root string) error {
	top, err := openDir(unix.AT_FDCWD, root)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("remove %s: %w", root, err)
	}
	defer top.Close()
	moved := 0
	for {
		names, err := readFirstNames(top)
		if err == nil && len(names) == 0 {
			err = unix.Rmdir(root)
			if err == nil || err == unix.ENOENT {
				return nil
			}
		}
		for _, name := range names {
			if err == nil {
				err = clearEntry(top, name, &moved)
			}
		}
		if err != nil {
			return fmt.Errorf("remove %s: %w", root, err)
		}
	}
}

// clearEntry removes an entry of the top directory, after moving its non-empty subdirectories up
// to top.
func clearEntry(top *os.File, name string, moved *int) error {
	if gone, err := removeAt(top, name); gone || err != nil {
		return err
	}
	dir, err := openDir(int(top.Fd()), name)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	defer dir.Close()
	for {
		names, err := readFirstNames(dir)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if len(names) == 0 {
			if err := unix.Unlinkat(int(top.Fd()), name, unix.AT_REMOVEDIR); err != nil && err != unix.ENOENT {
				return fmt.Errorf("%s: %w", name, err)
			}
			return nil
		}
		for _, inner := range names {
			if err := moveUp(dir, inner, top, moved); err != nil {
				return fmt.Errorf("%s: %w", inner, err)
			}
		}
	}
}

// moveUp removes an entry or, if it is a non-empty directory, moves it into top.
func moveUp(dir *os.File, name string, top *os.File, moved *int) error {
	if gone, err := removeAt(dir, name); gone || err != nil {
		return err
	}
	if os.Geteuid() != 0 { // moving a directory requires write permission on it
		unix.Fchmodat(int(dir.Fd()), name, 0o700, 0)
	}
	// NFS and others lack RENAME_NOREPLACE. An unused name stays unused, because this process owns top.
	for {
		*moved++
		target := ".moved" + strconv.Itoa(*moved)
		if unix.Fstatat(int(top.Fd()), target, &unix.Stat_t{}, unix.AT_SYMLINK_NOFOLLOW) != nil {
			return unix.Renameat(int(dir.Fd()), name, int(top.Fd()), target)
		}
	}
}

// removeAt removes a file or an empty directory, and returns false for a non-empty directory. A
// mount on the entry, which users can create with FUSE, is detached first so that its contents
// survive.
func removeAt(dir *os.File, name string) (gone bool, err error) {
	for {
		err := unix.Unlinkat(int(dir.Fd()), name, 0)
		if err != nil && err != unix.ENOENT && err != unix.EBUSY {
			err = unix.Unlinkat(int(dir.Fd()), name, unix.AT_REMOVEDIR)
		}
		if err != unix.EBUSY {
			return err == nil || err == unix.ENOENT, nil
		}
		at := fmt.Sprintf("/proc/self/fd/%d/%s", dir.Fd(), name)
		if err := unix.Unmount(at, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW); err != nil {
			return false, fmt.Errorf("unmount %s: %w", name, err)
		}
	}
}

// openDir opens a directory without following a symbolic link and takes ownership of it, so that
// the user can no longer add entries.
func openDir(at int, name string) (*os.File, error) {
	const flags = unix.O_RDONLY | unix.O_DIRECTORY | unix.O_NOFOLLOW | unix.O_CLOEXEC
	fd, err := unix.Openat(at, name, flags, 0)
	if err == unix.EACCES && unix.Fchmodat(at, name, 0o700, 0) == nil { // does not happen as root
		fd, err = unix.Openat(at, name, flags, 0)
	}
	if err != nil {
		return nil, err
	}
	f := os.NewFile(uintptr(fd), name)
	if err := errors.Join(f.Chown(os.Geteuid(), os.Getegid()), f.Chmod(0o700)); err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// readFirstNames returns the first entries of a directory, or none if it is empty.
func readFirstNames(dir *os.File) ([]string, error) {
	if _, err := dir.Seek(0, io.SeekStart); err != nil {
		return nil, err
	}
	const batch = 1024
	names, err := dir.Readdirnames(batch)
	if len(names) > 0 || errors.Is(err, io.EOF) {
		return names, nil
	}
	return nil, err
}
