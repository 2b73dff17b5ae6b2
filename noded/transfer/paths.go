package transfer

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"cmp"

	"golang.org/x/sys/unix"
)

// maxLinks is the kernel's limit on the links in one path.
const maxLinks = 40

// place is a file, link or directory that has been examined. Other users may rename or replace it at any time.
type place struct {
	path   string // has no links, except that the place itself may be one
	info   fs.FileInfo
	target string // of a link
	parent *place // nil for the root directory
}

func ownerOf(info fs.FileInfo) int { return int(info.Sys().(*syscall.Stat_t).Uid) }

// descriptorPath returns a path that leads to an open file whatever happens to its name.
func descriptorPath(f *os.File) string { return fmt.Sprintf("/proc/self/fd/%d", f.Fd()) }

// within calls f with a path that leads to the directory that was examined, and to no other. Unlike os.Root, it needs
// no permission to list the directory.
func (p *place) within(f func(dir string) error) error {
	file, err := os.OpenFile(p.path, unix.O_PATH|unix.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	if !os.SameFile(info, p.info) || ownerOf(info) != ownerOf(p.info) { // inode numbers are reused
		return fmt.Errorf("%s was replaced during the copy", p.path)
	}
	dir := descriptorPath(file) + "/"
	err = f(dir)
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok && strings.HasPrefix(pathErr.Path, dir) {
		pathErr.Path = filepath.Join(p.path, pathErr.Path[len(dir):])
	}
	return err
}

// lookUp examines an entry of a directory, without following a link.
func (p *place) lookUp(name string) (*place, error) {
	entry := &place{path: filepath.Join(p.path, name), parent: p}
	return entry, p.within(func(dir string) error {
		file, err := os.OpenFile(dir+name, unix.O_PATH|unix.O_NOFOLLOW|unix.O_DIRECTORY, 0) // the last flag triggers an automount
		if errors.Is(err, unix.ENOTDIR) {
			file, err = os.OpenFile(dir+name, unix.O_PATH|unix.O_NOFOLLOW, 0)
		}
		if err != nil {
			return err
		}
		defer file.Close()
		if entry.info, err = file.Stat(); err != nil || entry.info.Mode().Type() != fs.ModeSymlink {
			return err
		}
		target := make([]byte, unix.PathMax)
		n, err := unix.Readlinkat(int(file.Fd()), "", target)
		entry.target = string(target[:max(n, 0)])
		return err
	})
}

// mkdir creates an entry of a directory unless that exists, and examines it.
func (p *place) mkdir(name string, mode fs.FileMode) (entry *place, isNew bool, err error) {
	err = p.within(func(dir string) error { return os.Mkdir(dir+name, mode) })
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, false, err
	}
	isNew = err == nil
	entry, err = p.lookUp(name)
	return entry, isNew, err
}

// isForeign reports whether p belongs to neither the user nor root.
func (p *place) isForeign() bool { return ownerOf(p.info) != 0 && ownerOf(p.info) != os.Geteuid() }

// isPlanted reports whether another user has put p, or a directory above it, into a directory that is shared and not
// that user's. It extends the kernel's fs.protected_symlinks to the directories of groups.
func (p *place) isPlanted() bool {
	if p.parent == nil || !p.isForeign() {
		return false
	}
	dir := p.parent.info
	return dir.Mode()&0o022 != 0 && ownerOf(dir) != ownerOf(p.info) || p.parent.isPlanted()
}

var errPlantedLink = errors.New("staging does not follow another user's link")

func (p *place) plantedLinkError() error {
	return fmt.Errorf("%s belongs to UID %d, and %w; name its target instead", p.path, ownerOf(p.info), errPlantedLink)
}

// walker resolves one path as the kernel does, and watches for planted links.
type walker struct {
	creates        bool // missing directories are created
	followsPlanted bool
	planted        []*place // the planted links that were followed
	links          int
}

// resolve returns what a path leads to. dir is the base of a relative path, or nil for the working directory.
func (w *walker) resolve(dir *place, path string) (*place, error) {
	if dir == nil && !filepath.IsAbs(path) {
		wd, err := os.Getwd()
		if err != nil {
			return nil, err
		}
		path = wd + "/" + path
	}
	var err error
	if filepath.IsAbs(path) {
		dir = &place{path: "/"}
		dir.info, err = os.Stat(dir.path)
	}
	for name := range strings.SplitSeq(path, "/") {
		if err != nil {
			break
		}
		dir, err = w.step(dir, name)
	}
	return dir, err
}

func (w *walker) step(dir *place, name string) (*place, error) {
	switch name {
	case "", ".":
		return dir, nil
	case "..":
		return cmp.Or(dir.parent, dir), nil
	}
	entry, err := dir.lookUp(name)
	if w.creates && errors.Is(err, fs.ErrNotExist) {
		entry, _, err = dir.mkdir(name, 0o777)
	}
	if err != nil || entry.target == "" {
		return entry, err
	}
	if entry.isPlanted() {
		if !w.followsPlanted {
			return nil, entry.plantedLinkError()
		}
		w.planted = append(w.planted, entry)
	}
	if w.links++; w.links > maxLinks {
		return nil, &fs.PathError{Op: "resolve", Path: entry.path, Err: unix.ELOOP}
	}
	// A dangling link may stand for a file system that is not mounted.
	defer func(creates bool) { w.creates = creates }(w.creates)
	w.creates = false
	return w.resolve(dir, entry.target)
}

// resolveSource returns what is to be copied from a path. Colleagues share data through links, so it follows a planted
// one, but only to something that the link's owner can read anyway.
func resolveSource(path string) (*place, error) {
	w := &walker{followsPlanted: true}
	source, err := w.resolve(nil, path)
	if err != nil {
		return nil, err
	}
	for _, link := range w.planted {
		if ownerOf(link.info) != ownerOf(source.info) && !source.isReadableFrom(link) {
			return nil, link.plantedLinkError()
		}
	}
	return source, nil
}

// isReadableFrom reports whether whoever has created a link can read p, as far as modes tell. A directory of the user's
// own never is, because it may hold private files.
func (p *place) isReadableFrom(link *place) bool {
	if p.info.IsDir() && ownerOf(p.info) == os.Geteuid() {
		return false
	}
	groupOf := func(p *place) uint32 { return p.info.Sys().(*syscall.Stat_t).Gid }
	const read, search = 0o4, 0o1
	for need := fs.FileMode(read); p.parent != nil && !strings.HasPrefix(link.path, p.path+"/"); p, need = p.parent, search {
		if mode := p.info.Mode(); mode&need == 0 && (mode>>3&need == 0 || groupOf(p) != groupOf(link)) {
			return false
		}
	}
	return true
}

// checkSource applies the rule of resolveSource to a path that other code opens, and leaves all other errors to that.
func checkSource(path string) error {
	if _, err := resolveSource(path); errors.Is(err, errPlantedLink) {
		return err
	}
	return nil
}
