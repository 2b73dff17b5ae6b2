package atomicfile

import (
	"errors"
	"os"
	"syscall"

	"muster/internal/faults"
)

// SyncDir fsyncs a directory. Without it, creating, renaming or removing a file may be undone by a
// power failure even if the file itself was synced.
func SyncDir(dir string) error {
	if faults.Enabled(faults.NoDirSync) {
		return nil
	}
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// StartWriteback asks the kernel to begin writing a range of a file, without waiting, so that a
// later fsync is shorter. It guarantees nothing, and leaves errors for the fsync to report.
func StartWriteback(f *os.File, offset, size int64) {
	const write = 2 // SYNC_FILE_RANGE_WRITE
	if raw, err := f.SyscallConn(); err == nil {
		raw.Control(func(fd uintptr) { syscall.SyncFileRange(int(fd), offset, size, write) })
	}
}
