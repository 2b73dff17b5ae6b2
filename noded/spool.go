package noded

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"muster/internal/owneddir"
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
	isInUse := owneddir.Check(dir) == nil
	if (isInUse || isUsableTmpfs(shmDir)) && owneddir.Ensure(dir) == nil {
		// The link makes the spool directory easy to find when the data directory is cleaned up.
		if err := os.Symlink(dir, filepath.Join(dataDir, spoolLink)); err != nil && !errors.Is(err, os.ErrExist) {
			return "", fmt.Errorf("link spool directory: %w", err)
		}
		return dir, nil
	}
	dir = filepath.Join(dataDir, diskSpoolName)
	if err := owneddir.Ensure(dir); err != nil {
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
