package noded

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// spoolLink is the name of the symlink in the data directory that points to an in-memory spool
// directory.
const spoolLink = "spool.memory"

// diskSpoolName is the name of the spool directory in the data directory.
const diskSpoolName = "spool"

// createSpoolDir creates the directory for batch scripts and returns its path. It prefers memory:
// creating a file on disk costs up to 0.5 ms of CPU, more than the rest of a launch, and the
// scripts are useless after a machine crash anyway. Once chosen, memory is kept even if it has
// filled up, because running steps have their pipes there.
func createSpoolDir(shmDir, dataDir, id string) (string, error) {
	dir := filepath.Join(shmDir, "muster-"+id)
	isInUse := checkOwnedDir(dir) == nil
	if (isInUse || isUsableTmpfs(shmDir)) && ensureOwnedDir(dir) == nil {
		// The link lets whoever removes the data directory find the spool directory too.
		if err := os.Symlink(dir, filepath.Join(dataDir, spoolLink)); err != nil && !errors.Is(err, os.ErrExist) {
			return "", fmt.Errorf("link spool directory: %w", err)
		}
		return dir, nil
	}
	dir = filepath.Join(dataDir, diskSpoolName)
	if err := ensureOwnedDir(dir); err != nil {
		return "", err
	}
	return dir, nil
}

// isUsableTmpfs reports whether dir is on a tmpfs that allows execution and has enough free space.
func isUsableTmpfs(dir string) bool {
	var st unix.Statfs_t
	if unix.Statfs(dir, &st) != nil {
		return false
	}
	const minSpoolBytes = 256 << 20
	return st.Type == unix.TMPFS_MAGIC && st.Flags&unix.ST_NOEXEC == 0 && st.Bavail*uint64(st.Bsize) > minSpoolBytes
}

// ensureOwnedDir creates a directory that users can traverse but not list. It rejects an existing
// directory owned by another user.
func ensureOwnedDir(dir string) error {
	if err := os.Mkdir(dir, 0o711); err != nil && !errors.Is(err, os.ErrExist) {
		return fmt.Errorf("create directory: %w", err)
	}
	if err := checkOwnedDir(dir); err != nil {
		return err
	}
	if err := os.Chmod(dir, 0o711); err != nil {
		return fmt.Errorf("set directory permissions: %w", err)
	}
	return nil
}

// checkOwnedDir returns an error unless dir is a directory, not a symlink, owned by the daemon's
// user.
func checkOwnedDir(dir string) error {
	var st unix.Stat_t
	if err := unix.Lstat(dir, &st); err != nil {
		return fmt.Errorf("directory %s: %w", dir, err)
	}
	if st.Mode&unix.S_IFMT != unix.S_IFDIR || int(st.Uid) != os.Geteuid() {
		return fmt.Errorf("%s is not a directory owned by the node daemon; remove it", dir)
	}
	return nil
}
