// Package dirtree reads, measures and removes directory trees. Its functions are safe for root to use on trees that a user
// controls.
package dirtree

import (
	"context"
	"os"

	"golang.org/x/sys/unix"
)

const (
	// maxDepth bounds the descriptors that Measure holds. Deeper directories are not counted.
	maxDepth  = 256
	blockSize = 512 // the unit of Statx_t.Blocks
	readBatch = 1024
)

// StatAt describes the file name in the directory dirFD, or dirFD itself if name is "". It does not follow
// a symbolic link, and does not wait for the server of a FUSE mount.
func StatAt(dirFD int, name string) (unix.Statx_t, error) {
	const flags = unix.AT_EMPTY_PATH | unix.AT_SYMLINK_NOFOLLOW | unix.AT_NO_AUTOMOUNT | unix.AT_STATX_DONT_SYNC
	var stat unix.Statx_t
	err := unix.Statx(dirFD, name, flags, unix.STATX_BASIC_STATS, &stat)
	return stat, err
}

// OpenSubdir opens a directory in parent. It fails with ENOTDIR for a symbolic link or any other file,
// and with EXDEV for a mount point.
func OpenSubdir(parent *os.File, name string) (*os.File, error) {
	handle, err := unix.Openat(int(parent.Fd()), name, unix.O_PATH|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	defer unix.Close(handle)
	outer, err := StatAt(int(parent.Fd()), "")
	if err != nil {
		return nil, err
	}
	inner, err := StatAt(handle, "")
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

// ForEachName calls visit for the names in dir, until ctx is canceled or dir cannot be read.
func ForEachName(ctx context.Context, dir *os.File, visit func(name string)) {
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

// Usage is the room that files take on their file system.
type Usage struct {
	Bytes  int64
	Inodes int64
}

// Measure returns the usage of the files below dir. It skips mounts, and files that vanish or cannot be read.
func Measure(ctx context.Context, dir *os.File) Usage {
	var u Usage
	u.add(ctx, dir, maxDepth)
	return u
}

func (u *Usage) add(ctx context.Context, dir *os.File, depth int) {
	ForEachName(ctx, dir, func(name string) {
		stat, err := StatAt(int(dir.Fd()), name)
		if err != nil || stat.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0 {
			return
		}
		u.Inodes++
		bytes := int64(stat.Blocks) * blockSize
		if stat.Mode&unix.S_IFMT != unix.S_IFDIR {
			u.Bytes += bytes / int64(max(stat.Nlink, 1)) // hard links share their blocks
			return
		}
		u.Bytes += bytes
		if depth == 0 {
			return
		}
		subdir, err := OpenSubdir(dir, name)
		if err != nil {
			return
		}
		defer subdir.Close()
		u.add(ctx, subdir, depth-1)
	})
}

// HasFile reports whether there is a regular file below dir. It skips what Measure skips.
func HasFile(dir *os.File) bool { return hasFile(dir, maxDepth) }

func hasFile(dir *os.File, depth int) bool {
	ctx, found := context.WithCancel(context.Background())
	defer found()
	ForEachName(ctx, dir, func(name string) {
		if ctx.Err() != nil {
			return
		}
		if stat, err := StatAt(int(dir.Fd()), name); err == nil && stat.Mode&unix.S_IFMT == unix.S_IFREG {
			found()
		} else if subdir, err := OpenSubdir(dir, name); err == nil {
			defer subdir.Close()
			if depth > 0 && hasFile(subdir, depth-1) {
				found()
			}
		}
	})
	return ctx.Err() != nil
}
