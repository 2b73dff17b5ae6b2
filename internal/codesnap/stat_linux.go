package codesnap

import (
	"io/fs"
	"syscall"

	"golang.org/x/sys/unix"
)

func changeTime(info fs.FileInfo) int64 { return info.Sys().(*syscall.Stat_t).Ctim.Nano() }

// stat describes a file as the file server has it. After an edit on another host, lstat may be a minute behind.
func stat(name, path string) (File, error) {
	var x unix.Statx_t
	err := unix.Statx(unix.AT_FDCWD, name, unix.AT_SYMLINK_NOFOLLOW|unix.AT_STATX_FORCE_SYNC, unix.STATX_BASIC_STATS, &x)
	if err != nil { // the sandbox of a container may refuse the call, and other errors recur
		return lstat(name, path)
	}
	f := File{
		Path: path, Mode: fs.FileMode(x.Mode) & fs.ModePerm, Size: int64(x.Size),
		ModTime: x.Mtime.Sec*1e9 + int64(x.Mtime.Nsec), changed: x.Ctime.Sec*1e9 + int64(x.Ctime.Nsec),
	}
	switch x.Mode & unix.S_IFMT {
	case unix.S_IFREG:
	case unix.S_IFLNK:
		f.Mode |= fs.ModeSymlink
	default:
		return File{}, errNotFile
	}
	return f, nil
}
