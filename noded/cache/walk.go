package cache

import (
	"context"
	"os"

	"golang.org/x/sys/unix"
)

// The functions in this file are safe for root to use on trees that a user controls.

const (
	// maxDepth bounds the descriptors that diskUsage holds. Deeper directories are not counted.
	maxDepth  = 256
	blockSize = 512 // the unit of Statx_t.Blocks
	readBatch = 1024
)

// statAt describes the file name in the directory dirFD, or dirFD itself if name is "". It does not follow
// a symbolic link, and does not wait for the server of a FUSE mount.
func statAt(dirFD int, name string) (unix.Statx_t, error) {
	const flags = unix.AT_EMPTY_PATH | unix.AT_SYMLINK_NOFOLLOW | unix.AT_NO_AUTOMOUNT | unix.AT_STATX_DONT_SYNC
	var stat unix.Statx_t
	err := unix.Statx(dirFD, name, flags, unix.STATX_BASIC_STATS, &stat)
	return stat, err
}

// openSubdir opens a directory in parent. It fails with ENOTDIR for a symbolic link or any other file,
// and with EXDEV for a mount point.
func openSubdir(parent *os.File, name string) (*os.File, error) {
	handle, err := unix.Openat(int(parent.Fd()), name, unix.O_PATH|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	defer unix.Close(handle)
	outer, err := statAt(int(parent.Fd()), "")
	if err != nil {
		return nil, err
	}
	inner, err := statAt(handle, "")
	if err != nil {
		return nil, err
	}
	sameDevice := inner.Dev_major == outer.Dev_major && inner.Dev_minor == outer.Dev_minor
	if !sameDevice || inner.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0 {
		return nil, unix.EXDEV
	}
	fd, err := unix.Openat(handle, ".", unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), name), nil
}

// forEachName calls visit for the names in dir, until ctx is canceled or dir cannot be read.
func forEachName(ctx context.Context, dir *os.File, visit func(name string)) {
	if _, err := dir.Seek(0, 0); err != nil {
		return
	}
	for ctx.Err() == nil {
		names, err := dir.Readdirnames(readBatch)
		for _, name := range names {
			visit(name)
		}
		if err != nil {
			return
		}
	}
}

// diskUsage returns the bytes that the files below dir occupy, down to the given depth. It skips files
// that vanish or cannot be read.
func diskUsage(ctx context.Context, dir *os.File, depth int) int64 {
	var total int64
	forEachName(ctx, dir, func(name string) {
		stat, err := statAt(int(dir.Fd()), name)
		if err != nil || stat.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0 {
			return
		}
		bytes := int64(stat.Blocks) * blockSize
		if stat.Mode&unix.S_IFMT != unix.S_IFDIR {
			total += bytes / int64(max(stat.Nlink, 1)) // hard links share their blocks
			return
		}
		total += bytes
		if depth == 0 {
			return
		}
		subdir, err := openSubdir(dir, name)
		if err != nil {
			return
		}
		defer subdir.Close()
		total += diskUsage(ctx, subdir, depth-1)
	})
	return total
}
