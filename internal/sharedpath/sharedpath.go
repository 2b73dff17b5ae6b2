// Package sharedpath resolves paths in directories that other users can write to, so that those users cannot decide
// where the process's user reads or writes. docs/reference/security.md states the rules, under "Staging" and
// "Files that root's commands write".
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

	"golang.org/x/sys/unix"
)

// maxLinks is the kernel's limit on the links in one path.
const maxLinks = 40

// Place is a file, link or directory that has been examined. Other users may rename or replace it at any time.
type Place struct {
	Path   string // has no links, except that the last name may be one
	Info   fs.FileInfo
	Target string // of a link
	parent *Place // nil for the root directory
}

// OwnerOf returns the UID of a file.
func OwnerOf(info fs.FileInfo) int { return int(info.Sys().(*syscall.Stat_t).Uid) }

// DescriptorPath returns a path that leads to an open file whatever happens to its name.
func DescriptorPath(f *os.File) string { return fmt.Sprintf("/proc/self/fd/%d", f.Fd()) }

// IsWithin reports whether a path is dir or below it, judging by their text.
func IsWithin(dir, path string) bool {
	return strings.HasPrefix(filepath.Clean(path)+"/", strings.TrimSuffix(filepath.Clean(dir), "/")+"/")
}

// Within calls f with a path that leads to the directory that was examined, and to no other. Unlike os.Root, it needs
// no permission to list the directory.
func (p *Place) Within(f func(dir string) error) error {
	file, err := os.OpenFile(p.Path, unix.O_PATH|unix.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	if !os.SameFile(info, p.Info) || OwnerOf(info) != OwnerOf(p.Info) { // inode numbers are reused
		return fmt.Errorf("%s was replaced during the copy", p.Path)
	}
	dir := DescriptorPath(file) + "/"
	err = f(dir)
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok && strings.HasPrefix(pathErr.Path, dir) {
		pathErr.Path = filepath.Join(p.Path, pathErr.Path[len(dir):])
	}
	return err
}

// LookUp examines an entry of a directory, without following a link.
func (p *Place) LookUp(name string) (*Place, error) {
	entry := &Place{Path: filepath.Join(p.Path, name), parent: p}
	return entry, p.Within(func(dir string) error {
		file, err := os.OpenFile(dir+name, unix.O_PATH|unix.O_NOFOLLOW|unix.O_DIRECTORY, 0) // the last flag triggers an automount
		if errors.Is(err, unix.ENOTDIR) {
			file, err = os.OpenFile(dir+name, unix.O_PATH|unix.O_NOFOLLOW, 0)
		}
		if err != nil {
			return err
		}
		defer file.Close()
		if entry.Info, err = file.Stat(); err != nil || entry.Info.Mode().Type() != fs.ModeSymlink {
			return err
		}
		target := make([]byte, unix.PathMax)
		n, err := unix.Readlinkat(int(file.Fd()), "", target)
		entry.Target = string(target[:max(n, 0)])
		return err
	})
}

// Mkdir creates an entry of a directory unless that exists, and examines it.
func (p *Place) Mkdir(name string, mode fs.FileMode) (entry *Place, isNew bool, err error) {
	err = p.Within(func(dir string) error { return os.Mkdir(dir+name, mode) })
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, false, err
	}
	isNew = err == nil
	entry, err = p.LookUp(name)
	return entry, isNew, err
}

// IsForeign reports whether p belongs to neither the user nor root.
func (p *Place) IsForeign() bool { return OwnerOf(p.Info) != 0 && OwnerOf(p.Info) != os.Geteuid() }

// IsPlanted reports whether another user has put p, or a directory above it, into a directory that is shared and not
// that user's. It extends the kernel's fs.protected_symlinks to the directories of groups.
func (p *Place) IsPlanted() bool {
	if p.parent == nil || !p.IsForeign() {
		return false
	}
	dir := p.parent.Info
	return dir.Mode()&0o022 != 0 && OwnerOf(dir) != OwnerOf(p.Info) || p.parent.IsPlanted()
}

// ErrPlanted is wrapped by all refusals.
var ErrPlanted = errors.New("another user could divert the data")

// Refusal returns the error for a link or directory of another user.
func (p *Place) Refusal() error {
	if p.Target != "" {
		return fmt.Errorf("%w: the link %s belongs to UID %d; name its target instead", ErrPlanted, p.Path, OwnerOf(p.Info))
	}
	return fmt.Errorf("%w: %s belongs to UID %d; choose another destination", ErrPlanted, p.Path, OwnerOf(p.Info))
}

// walker resolves one path as the kernel does, and watches for planted links.
type walker struct {
	creates        bool // missing directories are created
	followsPlanted bool
	onlyRootLinks  bool
	followed       []*Place // the links by which other users have chosen the result
	links          int
}

// resolve returns what a path leads to. dir is the base of a relative path, or nil for the working directory.
func (w *walker) resolve(dir *Place, path string) (*Place, error) {
	if dir == nil && !filepath.IsAbs(path) {
		wd, err := os.Getwd()
		if err != nil {
			return nil, err
		}
		path = wd + "/" + path
	}
	var err error
	if filepath.IsAbs(path) {
		dir = &Place{Path: "/"}
		dir.Info, err = os.Stat(dir.Path)
	}
	names := strings.Split(strings.TrimRight(path, "/"), "/")
	for i, name := range names {
		if err != nil {
			break
		}
		rest := filepath.Clean("./" + strings.Join(names[i+1:], "/"))
		dir, err = w.step(dir, name, rest == "." || !filepath.IsLocal(rest))
	}
	return dir, err
}

func (w *walker) step(dir *Place, name string, isLast bool) (*Place, error) {
	switch name {
	case "", ".":
		return dir, nil
	case "..":
		return cmp.Or(dir.parent, dir), nil
	}
	entry, err := dir.LookUp(name)
	if w.creates && errors.Is(err, fs.ErrNotExist) {
		entry, _, err = dir.Mkdir(name, 0o777)
	}
	if err != nil || entry.Target == "" {
		return entry, err
	}
	return w.follow(entry, isLast)
}

func (w *walker) follow(entry *Place, isLast bool) (*Place, error) {
	if entry.IsPlanted() && !w.followsPlanted || w.onlyRootLinks && entry.isUsers() {
		return nil, entry.Refusal()
	}
	if entry.IsPlanted() || entry.IsForeign() && isLast { // further names are the user's choice
		w.followed = append(w.followed, entry)
	}
	if w.links++; w.links > maxLinks {
		return nil, &fs.PathError{Op: "resolve", Path: entry.Path, Err: unix.ELOOP}
	}
	// A dangling link may stand for a file system that is not mounted.
	defer func(creates bool) { w.creates = creates }(w.creates)
	w.creates = false
	return w.resolve(entry.parent, entry.Target)
}

// ResolveDestination returns what a path for results leads to. It follows no planted link, and enters no directory that
// anybody could have made and left open to catch them. Root follows no link of another user at all. With
// creates, it makes missing directories.
func ResolveDestination(path string, creates bool) (*Place, error) {
	dir, err := (&walker{creates: creates, onlyRootLinks: os.Geteuid() == 0}).resolve(nil, path)
	for p := dir; p != nil && p.parent != nil; p = p.parent {
		if p.Info != nil && p.IsPlanted() && p.Info.Mode()&p.parent.Info.Mode()&0o002 != 0 {
			return nil, p.Refusal()
		}
	}
	return dir, err
}

// Source is a file or directory to be read.
type Source struct {
	*Place
	links []*Place // of other users, which have led to it
}

// ResolveSource returns what is to be read from a path. Colleagues share data through links, so it follows theirs, but
// not to a private file of the user's own.
func ResolveSource(path string) (*Source, error) {
	w := &walker{followsPlanted: true}
	return w.asSource(w.resolve(nil, path))
}

// Follow is like ResolveSource for a link, as it was when it was examined.
func (p *Place) Follow() (*Source, error) {
	w := &walker{followsPlanted: true}
	return w.asSource(w.follow(p, true))
}

func (w *walker) asSource(found *Place, err error) (*Source, error) {
	if err != nil {
		return nil, err
	}
	for _, link := range w.followed {
		for p := found; p != nil && !strings.HasPrefix(link.Path, p.Path+"/"); p = p.parent {
			if isHiddenFrom(link, p.Info) {
				return nil, link.Refusal()
			}
		}
	}
	return &Source{found, w.followed}, nil
}

// CheckEntry applies the rule of ResolveSource to something below the source.
func (s *Source) CheckEntry(info fs.FileInfo) error {
	for _, link := range s.links {
		if isHiddenFrom(link, info) {
			return link.Refusal()
		}
	}
	return nil
}

// CheckLink returns an error unless the user may make a link of the user's own to the source, as a copy of the links
// that have led there. Results would later be written through it.
func (s *Source) CheckLink() error {
	if len(s.links) > 0 && s.Info.IsDir() && OwnerOf(s.Info) == os.Geteuid() {
		return s.links[0].Refusal()
	}
	return nil
}

// isHiddenFrom reports whether a file is the user's own, and its mode closes it to whoever has made a link. Root
// can read everybody's files, so those of third users count as its own.
func isHiddenFrom(link *Place, info fs.FileInfo) bool {
	open := fs.FileMode(0o005)
	if info.Sys().(*syscall.Stat_t).Gid == link.Info.Sys().(*syscall.Stat_t).Gid {
		open |= 0o050
	}
	isOwn := OwnerOf(info) == os.Geteuid() || os.Geteuid() == 0 && OwnerOf(info) != OwnerOf(link.Info)
	return isOwn && info.Mode()&open == 0
}

// CheckSource applies the rule of ResolveSource to a path that other code opens, and leaves all other errors to that.
func CheckSource(path string) error {
	if _, err := ResolveSource(path); errors.Is(err, ErrPlanted) {
		return err
	}
	return nil
}

// CheckDestination is like CheckSource for ResolveDestination and CheckUncaught.
func CheckDestination(path string) error {
	found, err := ResolveDestination(path, false)
	if errors.Is(err, ErrPlanted) {
		return err
	}
	return found.CheckUncaught()
}
