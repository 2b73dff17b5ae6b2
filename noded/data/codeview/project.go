package codeview

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"muster/internal/codesnap"
	"muster/noded/shepherd"
)

// This file decides what a path shows. Paths are relative to the project, whose own path is "".

// project is a snapshot together with its real folder. It is safe for concurrent use.
type project struct {
	store    codesnap.Store
	manifest *codesnap.Manifest
	job      string
	uid, gid uint32
	real     int    // the open folder
	device   uint64 // of the folder
	notices  *notices
	fail     func(error) // ends the server, and with it the job
	locks    lockTable
	patience time.Duration // notePatience

	files   map[string]*listedFile
	dirs    map[string]*listedDir // those with a listed file below them, and the project itself
	ignores sync.Map              // []ignoreRule by directory
	created sync.Map              // the paths of the modules that other jobs are known to have created
	changes sync.Map              // *change by path
}

// listedDir is a directory of the snapshot. The real folder may lack it.
type listedDir struct {
	inode  uint64
	names  []string     // of the listed files and directories in it
	frozen atomic.Int64 // the files below it that have not thawed
}

// listedInodes is where the inode numbers of listed files and directories begin.
const listedInodes = 1 << 62

// openProject reads a snapshot, and fails unless all of it is in the store.
func openProject(spec *shepherd.View, output *notices, fail func(error)) (*project, error) {
	p := &project{store: codesnap.Store{Dir: spec.Store}, job: spec.Job, uid: uint32(os.Geteuid()), gid: uint32(os.Getegid()), notices: output, fail: fail,
		patience: notePatience}
	var err error
	if p.manifest, err = p.store.Load(spec.ID); err != nil {
		return nil, fmt.Errorf("%w; the node must be able to read %s", err, spec.Store)
	}
	if p.manifest.Root != spec.Dir {
		return nil, fmt.Errorf("snapshot %.8s is of %s, not of %s", spec.ID, p.manifest.Root, spec.Dir)
	}
	if err := p.store.Check(p.manifest); err != nil {
		return nil, err
	}
	written, err := p.store.WrittenFiles(p.manifest)
	if err != nil {
		return nil, fmt.Errorf("cannot read which files of the snapshot other jobs have written: %w", err)
	}
	var stat unix.Stat_t
	if p.real, err = unix.Open(spec.Dir, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0); err == nil {
		err = unix.Fstat(p.real, &stat)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot open the project %s: %w", spec.Dir, err)
	}
	p.device = stat.Dev
	p.index()
	for _, name := range written { // a directory is gone if jobs have removed all its files
		if _, err := p.stat(name); err == nil {
			continue
		}
		if _, err := p.isFrozen(p.files[name], false); err != nil {
			return nil, err
		}
	}
	return p, nil
}

func (p *project) index() {
	p.files = make(map[string]*listedFile, len(p.manifest.Files))
	p.dirs = map[string]*listedDir{"": {inode: listedInodes}}
	next := func() uint64 { return listedInodes + uint64(len(p.files)+len(p.dirs)) }
	for i := range p.manifest.Files {
		f := &p.manifest.Files[i]
		p.files[f.Path] = &listedFile{File: f, inode: next(), mode: uint32(f.Mode.Perm()), modTime: f.ModTime}
		isNew := true
		for child := f.Path; child != ""; child = parentOf(child) {
			dir, isKnown := p.dirs[parentOf(child)]
			if !isKnown {
				dir = &listedDir{inode: next()}
				p.dirs[parentOf(child)] = dir
			}
			if isNew {
				dir.names = append(dir.names, path.Base(child))
			}
			isNew = !isKnown
			dir.frozen.Add(1)
		}
	}
}

func parentOf(name string) string { return name[:max(strings.LastIndexByte(name, '/'), 0)] }

// binds returns the directories that should bypass the view, as many as the shepherd takes. The outer ones come first, because
// they tend to hold the data.
func (p *project) binds(isUnwanted bool) (names []string) {
	if isUnwanted {
		return nil
	}
	ignored := slices.Clone(p.manifest.Ignored)
	slices.SortStableFunc(ignored, func(a, b string) int { return strings.Count(a, "/") - strings.Count(b, "/") })
	room := shepherd.MaxViewMessageBytes / 2
	for _, name := range ignored {
		if room -= len(name); room < 0 || len(names) == shepherd.MaxViewBinds {
			break
		}
		names = append(names, name)
	}
	return names
}

// hasFrozenFiles reports whether name is a directory that must exist because of the snapshot.
func (p *project) hasFrozenFiles(name string) bool {
	dir := p.dirs[name]
	return dir != nil && dir.frozen.Load() > 0
}

// isReadOnly reports whether a path is part of Git's state for the project or a submodule. The job sees an old HEAD and index, so
// its commit or checkout would corrupt the user's repository.
func (p *project) isReadOnly(name string) bool {
	for ; name != ""; name = parentOf(name) {
		if path.Base(name) == ".git" && p.dirs[parentOf(name)] != nil {
			return true
		}
	}
	return false
}

// isBytecodeCache reports whether Python would keep the bytecode of frozen modules there. It tells versions apart only by their
// size and the second of their last change.
func (p *project) isBytecodeCache(name string) bool {
	return path.Base(name) == "__pycache__" && p.dirs[name] == nil && p.dirs[parentOf(name)] != nil
}

// mayBeNewModule reports whether Python could import a path from among the frozen modules, although the snapshot lacks it.
func (p *project) mayBeNewModule(name string, isDir bool) bool {
	if p.dirs[parentOf(name)] == nil || p.files[name] != nil || p.dirs[name] != nil {
		return false
	}
	if isDir { // a package takes precedence over a module of the same name
		_, err := p.stat(name + "/__init__.py")
		return p.files[name+".py"] != nil && err == nil
	}
	return path.Ext(name) == ".py" && !p.isIgnored(name)
}

// isHidden reports whether the job must not see a real file.
func (p *project) isHidden(name string, isDir bool) (bool, error) {
	if p.isBytecodeCache(name) {
		return true, nil
	}
	if !p.mayBeNewModule(name, isDir) {
		return false, nil
	}
	if _, isResult := p.created.Load(name); isResult || p.hasChanged(name) {
		return false, nil
	}
	if stat, err := p.stat(name); err == nil && !isDir && stat.Size > codesnap.MaxFileSize { // sbatch has said that it is live
		return false, nil
	}
	write, err := p.store.Written(p.manifest, name)
	if write != nil && !isDir { // the time of a directory says nothing about its files
		write, err = p.findWrite(name, nil)
	}
	if write != nil {
		p.created.Store(name, true)
	}
	return write == nil, err
}

// isIgnored reports whether a file is live on purpose.
func (p *project) isIgnored(name string) bool {
	for dir := parentOf(name); dir != ""; dir = parentOf(dir) {
		if p.isIgnoredDir(dir) {
			return true
		}
	}
	return isIgnored(name, p.ignoreRules)
}

func (p *project) isIgnoredDir(name string) bool {
	_, found := slices.BinarySearch(p.manifest.Ignored, name)
	return found
}

func (p *project) ignoreRules(dir string) []ignoreRule {
	if p.dirs[dir] == nil {
		return nil
	}
	rules, ok := p.ignores.Load(dir)
	if !ok {
		rules = parseIgnoreRules(p.readText(path.Join(dir, ".git/info/exclude")) + "\n" + p.readText(path.Join(dir, ".gitignore")))
		p.ignores.Store(dir, rules)
	}
	return rules.([]ignoreRule)
}

// readText returns the submitted or else the real content of a small file. A file that cannot be read has none, as for Git.
func (p *project) readText(name string) string {
	const maxBytes = 1 << 20
	if f := p.files[name]; f != nil {
		text, _ := p.store.ReadFile(f.File)
		return string(text[:min(len(text), maxBytes)])
	}
	f, _, err := p.open(name, unix.O_RDONLY, 0)
	if err != nil {
		return ""
	}
	defer f.Close()
	text, _ := io.ReadAll(io.LimitReader(f, maxBytes))
	return string(text)
}

// stat describes a real file without following a last link.
func (p *project) stat(name string) (stat unix.Stat_t, err error) {
	err = retry(func() error { return unix.Fstatat(p.real, name, &stat, unix.AT_SYMLINK_NOFOLLOW|unix.AT_EMPTY_PATH) })
	return stat, err
}

// open opens a real regular file or directory. The kernel has resolved the job's links, so one that appears here has just
// replaced a directory. It must not lead the server out of the project.
func (p *project) open(name string, flags int, mode uint32) (_ *os.File, stat unix.Stat_t, err error) {
	if name == "" {
		name = "."
	}
	how := unix.OpenHow{Flags: uint64(flags | unix.O_CLOEXEC | unix.O_NOFOLLOW | unix.O_NOCTTY | unix.O_NONBLOCK), Mode: uint64(mode), Resolve: unix.RESOLVE_BENEATH}
	var fd int
	err = retry(func() (err error) {
		if fd, err = unix.Openat2(p.real, name, &how); err == unix.ENOSYS {
			fd, err = unix.Openat(p.real, name, int(how.Flags), mode)
		}
		return err
	})
	if err != nil {
		return nil, stat, err
	}
	err = unix.Fstat(fd, &stat)
	if kind := stat.Mode & unix.S_IFMT; err == nil && kind != unix.S_IFREG && kind != unix.S_IFDIR {
		err = unix.ESTALE
	}
	if err == nil {
		err = unix.SetNonblock(fd, false)
	}
	if err != nil {
		unix.Close(fd)
		return nil, stat, err
	}
	return os.NewFile(uintptr(fd), name), stat, nil
}

// ensureDir creates a directory of the snapshot in the real folder, which may have lost it in a switch of branches.
func (p *project) ensureDir(name string) error {
	if name == "" || !p.hasFrozenFiles(name) {
		return nil
	}
	if _, err := p.stat(name); err != unix.ENOENT {
		return err
	}
	if err := p.ensureDir(parentOf(name)); err != nil {
		return err
	}
	parent, err := p.stat(parentOf(name))
	if err == nil {
		err = unix.Mkdirat(p.real, name, parent.Mode&0o777)
	}
	if err == unix.EEXIST {
		return nil
	}
	return err
}

func isAbsent(err error) bool { return errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENOTDIR) }

// retry repeats a call that a signal of the Go runtime has interrupted, as happens on network file systems.
func retry(call func() error) error {
	for {
		if err := call(); err != unix.EINTR {
			return err
		}
	}
}
