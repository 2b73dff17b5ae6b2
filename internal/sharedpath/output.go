package sharedpath

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// Commands and jobs open their files with the functions below. Root can write anywhere and often works in users' directories, so
// it follows no link of another user, wherever that is. For other users, they behave like those of package os.

// nobody owns the files that root creates on NFS with root_squash.
const nobody = 65534

// isUsers reports whether p belongs to somebody other than root. In a user namespace, the host's root has another UID.
func (p *Place) isUsers() bool {
	if !p.IsForeign() {
		return false
	}
	proc, err := os.Stat("/proc")
	return err != nil || OwnerOf(proc) != OwnerOf(p.Info)
}

// resolveForRoot returns what a path leads to through root's own links. dir is as for walker.resolve.
func resolveForRoot(dir *Place, path string) (*Place, error) {
	if dir == nil && !filepath.IsAbs(path) {
		wd, err := syscall.Getwd() // $PWD may contain links
		if err != nil {
			return nil, err
		}
		path = wd + "/" + path
	}
	return (&walker{onlyRootLinks: true}).resolve(dir, path)
}

// OpenFile is like os.OpenFile with os.O_WRONLY and os.O_CREATE. Root also refuses a file that another user has planted,
// and one that may be another user's hard link.
func OpenFile(path string, flag int, perm fs.FileMode) (file *os.File, err error) {
	flag |= os.O_WRONLY | os.O_CREATE
	if os.Geteuid() != 0 {
		return os.OpenFile(path, flag, perm)
	}
	var dir *Place
	rest := path
	for range maxLinks {
		parent, name := filepath.Split(rest)
		if dir, err = resolveForRoot(dir, parent); err != nil {
			return nil, err
		}
		file, err = dir.open(name, flag|os.O_EXCL, perm, path)
		if !errors.Is(err, fs.ErrExist) || flag&os.O_EXCL != 0 {
			return file, err
		}
		entry, err := dir.LookUp(name)
		switch {
		case err != nil:
			return nil, err
		case entry.Target == "":
			return entry.reopen(flag&^os.O_CREATE, path)
		case entry.isUsers():
			return nil, entry.Refusal()
		case flag&syscall.O_NOFOLLOW != 0:
			return nil, &fs.PathError{Op: "open", Path: path, Err: syscall.ELOOP}
		case strings.HasPrefix(dir.Path, "/proc/"): // /dev/stdout leads here, and only the kernel can go on
			return dir.open(name, flag, perm, path)
		}
		rest = entry.Target
	}
	return nil, &fs.PathError{Op: "open", Path: path, Err: syscall.ELOOP}
}

// Open is like os.OpenFile with os.O_RDONLY. Root refuses a file that may be another user's hard link to a file of
// somebody else.
func Open(path string, flag int) (*os.File, error) {
	if os.Geteuid() != 0 {
		return os.OpenFile(path, flag, 0)
	}
	var dir *Place
	rest := path
	for range maxLinks {
		parent, name := filepath.Split(rest)
		var err error
		if dir, err = resolveForRoot(dir, parent); err != nil {
			return nil, err
		}
		name = cmp.Or(name, ".")
		entry, err := dir.LookUp(name)
		switch {
		case err != nil:
			return nil, err
		case entry.Target == "" && !entry.isUsers() && entry.mayBeHardLink():
			return nil, entry.hardLinkRefusal()
		case entry.Target == "":
			return entry.openExamined(name, flag, path)
		case entry.isUsers():
			return nil, entry.Refusal()
		case strings.HasPrefix(dir.Path, "/proc/"): // as in OpenFile
			return dir.open(name, flag, 0, path)
		}
		rest = entry.Target
	}
	return nil, &fs.PathError{Op: "open", Path: path, Err: syscall.ELOOP}
}

// mayBeHardLink reports whether another user may have given a file the name under which it was found.
func (p *Place) mayBeHardLink() bool {
	isOpen := p.parent.Info.Mode()&0o022 != 0 || p.parent.isUsers()
	return isOpen && !p.Info.IsDir() && p.Info.Sys().(*syscall.Stat_t).Nlink > 1
}

func (p *Place) hardLinkRefusal() error {
	return fmt.Errorf("%w: %s has several hard links; name another file", ErrPlanted, p.Path)
}

// openExamined opens the entry of its directory that was examined under a name, and no other.
func (p *Place) openExamined(name string, flag int, shown string) (*os.File, error) {
	file, err := p.parent.open(name, flag|syscall.O_NOFOLLOW, 0, shown)
	if err != nil {
		return nil, err
	}
	if info, err := file.Stat(); err != nil || !os.SameFile(info, p.Info) || OwnerOf(info) != OwnerOf(p.Info) {
		return nil, errors.Join(fmt.Errorf("%w: %s was replaced", ErrPlanted, p.Path), file.Close())
	}
	return file, nil
}

// open opens an entry of a directory. The file and errors are named shown.
func (p *Place) open(name string, flag int, perm fs.FileMode, shown string) (file *os.File, err error) {
	err = p.Within(func(dir string) error {
		fd, err := syscall.Open(dir+name, flag|syscall.O_CLOEXEC, uint32(perm))
		for err == syscall.EINTR {
			fd, err = syscall.Open(dir+name, flag|syscall.O_CLOEXEC, uint32(perm))
		}
		if err != nil {
			return &fs.PathError{Op: "open", Path: shown, Err: err}
		}
		file = os.NewFile(uintptr(fd), shown)
		return nil
	})
	return file, err
}

// reopen opens the file that was examined for root's output, and truncates no other.
func (p *Place) reopen(flag int, shown string) (*os.File, error) {
	dir := p.parent
	isShared := dir.Info.Mode()&0o022 != 0
	switch owner := OwnerOf(p.Info); {
	case isShared && p.isUsers() && owner != OwnerOf(dir.Info) && owner != nobody:
		return nil, p.Refusal()
	case p.mayBeHardLink():
		return nil, p.hardLinkRefusal()
	}
	file, err := p.openExamined(filepath.Base(p.Path), flag&^os.O_TRUNC, shown)
	if err != nil || flag&os.O_TRUNC == 0 || !p.Info.Mode().IsRegular() {
		return file, err
	}
	if err := file.Truncate(0); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

// WriteFile is like os.WriteFile, with the rules of OpenFile.
func WriteFile(path string, data []byte, perm fs.FileMode) error {
	f, err := OpenFile(path, os.O_TRUNC, perm)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return errors.Join(err, f.Close())
}

// MkdirAll is like os.MkdirAll.
func MkdirAll(path string, perm fs.FileMode) error {
	if os.Geteuid() != 0 {
		return os.MkdirAll(path, perm)
	}
	found, err := resolveForRoot(nil, path)
	if parent := filepath.Dir(filepath.Clean(path)); errors.Is(err, fs.ErrNotExist) && parent != path {
		if err := MkdirAll(parent, perm); err != nil {
			return err
		}
		err = InParent(filepath.Clean(path), func(path string) error { return os.Mkdir(path, perm) })
		if err == nil || errors.Is(err, fs.ErrExist) {
			found, err = resolveForRoot(nil, path)
		}
	}
	if err == nil && !found.Info.IsDir() {
		return &fs.PathError{Op: "mkdir", Path: path, Err: syscall.ENOTDIR}
	}
	return err
}

// InParent calls f with an equivalent of path whose directory no other user can exchange. It is for operations that do
// not follow the last name, such as those of package atomicfile.
func InParent(path string, f func(path string) error) error {
	if os.Geteuid() != 0 {
		return f(path)
	}
	parent, name := filepath.Split(path)
	dir, err := resolveForRoot(nil, parent)
	if err != nil {
		return err
	}
	return dir.Within(func(dir string) error { return f(dir + name) })
}
