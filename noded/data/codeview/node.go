package codeview

import (
	"context"
	"errors"
	"math/bits"
	"path"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// listedTimeout is how long the kernel may remember the name and attributes of a frozen file, or the name of a listed or
// ignored directory. It remembers nothing about other files, because other nodes change them.
const listedTimeout = time.Second

// node is a file, link or directory of the view.
type node struct {
	fs.Inode
	project *project
	// isListedDir is set for a directory of the snapshot. It keeps its identity whatever becomes of the real one, because it may
	// be the job's working directory.
	isListedDir bool
	// frozen is the content of the node, or nil for a real file. It stays if the file is removed or replaced while it is open.
	frozen atomic.Pointer[listedFile]
	real   atomic.Uint64 // the inode number of the real file, as inodeOf returns it
	isOwn  atomic.Bool   // this job has written it
	// lastOpened reaches a file that has lost its name. It may be closed.
	lastOpened atomic.Pointer[openFile]
}

var _ interface {
	fs.NodeLookuper
	fs.NodeGetattrer
	fs.NodeSetattrer
	fs.NodeAccesser
	fs.NodeReadlinker
	fs.NodeStatfser
	fs.NodeOpener
	fs.NodeOpendirHandler
	fs.NodeCreater
	fs.NodeMkdirer
	fs.NodeMknoder
	fs.NodeSymlinker
	fs.NodeLinker
	fs.NodeUnlinker
	fs.NodeRmdirer
	fs.NodeRenamer
} = (*node)(nil)

func errnoOf(err error) syscall.Errno {
	errno, ok := errors.AsType[syscall.Errno](err)
	if err != nil && !ok {
		return unix.EIO
	}
	return errno
}

// inodeOf returns an inode number that is unique among the file systems in the project.
func (p *project) inodeOf(stat *unix.Stat_t) uint64 {
	return stat.Ino ^ bits.RotateLeft64(stat.Dev^p.device, 32)
}

func attributesOf(s *unix.Stat_t) fuse.Attr {
	a := fuse.Attr{Size: uint64(s.Size), Blocks: uint64(s.Blocks), Mode: s.Mode, Nlink: uint32(s.Nlink), Rdev: uint32(s.Rdev),
		Blksize: uint32(s.Blksize), Owner: fuse.Owner{Uid: s.Uid, Gid: s.Gid}}
	a.Atime, a.Atimensec = uint64(s.Atim.Sec), uint32(s.Atim.Nsec)
	a.Mtime, a.Mtimensec = uint64(s.Mtim.Sec), uint32(s.Mtim.Nsec)
	a.Ctime, a.Ctimensec = uint64(s.Ctim.Sec), uint32(s.Ctim.Nsec)
	return a
}

// path returns the path of the node, or of its child with the given name. It fails if the node has been removed.
func (n *node) path(child string) (string, error) {
	name := child
	for at := n.EmbeddedInode(); !at.IsRoot(); {
		var part string
		if part, at = at.Parent(); at == nil {
			return "", unix.ESTALE
		}
		name = part + "/" + name
	}
	return strings.TrimSuffix(name, "/"), nil
}

// pathFor is like path, but fails unless the caller is the job's user. Lookups do not use it: the kernel would take a refusal
// to mean that the name is gone, and remove the mounts on it.
func (n *node) pathFor(ctx context.Context, child string) (string, error) {
	if caller, ok := fuse.FromContext(ctx); !ok || caller.Uid != n.project.uid {
		return "", unix.EACCES
	}
	return n.path(child)
}

// pathToChange is like pathFor for a file that is about to be changed.
func (n *node) pathToChange(ctx context.Context, child string) (string, error) {
	name, err := n.pathFor(ctx, child)
	if err == nil && n.project.isReadOnly(name) {
		return "", unix.EROFS
	}
	return name, err
}

// Lookup implements fs.NodeLookuper.
func (n *node) Lookup(ctx context.Context, child string, out *fuse.EntryOut) (*fs.Inode, syscall.Errno) {
	p := n.project
	name, err := n.path(child)
	if err != nil {
		return nil, errnoOf(err)
	}
	f := p.files[name]
	isFrozen, err := p.isFrozen(f, false)
	if err != nil {
		return nil, errnoOf(err)
	}
	if isFrozen {
		p.describe(f, &out.Attr)
		out.SetEntryTimeout(listedTimeout)
		out.SetAttrTimeout(listedTimeout)
		found := &node{project: p}
		found.frozen.Store(f)
		return n.NewInode(ctx, found, fs.StableAttr{Mode: f.kind(), Ino: f.inode}), 0
	}
	if dir := p.dirs[name]; dir != nil && p.describeDir(name, &out.Attr) == nil {
		if p.hasFrozenFiles(name) {
			out.SetEntryTimeout(listedTimeout)
		}
		return n.NewInode(ctx, &node{project: p, isListedDir: true}, fs.StableAttr{Mode: unix.S_IFDIR, Ino: dir.inode}), 0
	}
	stat, err := p.stat(name)
	if err != nil {
		if isAbsent(err) { // the real folder may have a file in place of a listed directory
			err = unix.ENOENT
		}
		return nil, errnoOf(err)
	}
	isHidden, err := p.isHidden(name, stat.Mode&unix.S_IFMT == unix.S_IFDIR)
	if err != nil {
		return nil, errnoOf(err)
	}
	if isHidden {
		if !p.isBytecodeCache(name) {
			p.notices.tell(noticeHidden, name)
		}
		return nil, unix.ENOENT
	}
	if p.isIgnoredDir(name) { // or each path into its mount would wait for the server
		out.SetEntryTimeout(listedTimeout)
	}
	if known := n.GetChild(child); known != nil && known.Mode() == stat.Mode&unix.S_IFMT && known.Operations().(*node).real.Load() == p.inodeOf(&stat) {
		out.Attr = attributesOf(&stat)
		return known, 0 // it may have thawed, and then has the inode number of a listed file
	}
	return n.newRealNode(ctx, &stat, out), 0
}

func (n *node) newRealNode(ctx context.Context, stat *unix.Stat_t, out *fuse.EntryOut) *fs.Inode {
	out.Attr = attributesOf(stat)
	created := &node{project: n.project}
	created.real.Store(n.project.inodeOf(stat))
	return n.NewInode(ctx, created, fs.StableAttr{Mode: stat.Mode & unix.S_IFMT, Ino: created.real.Load()})
}

// describeDir returns the attributes of a listed directory. It fails only if the directory has no frozen files.
func (p *project) describeDir(name string, out *fuse.Attr) error {
	stat, err := p.stat(name)
	switch {
	case err == nil && stat.Mode&unix.S_IFMT == unix.S_IFDIR:
		*out = attributesOf(&stat)
	case name == "" || p.hasFrozenFiles(name):
		*out = fuse.Attr{Mode: unix.S_IFDIR | 0o755, Owner: fuse.Owner{Uid: p.uid, Gid: p.gid}}
	default:
		return unix.ENOENT
	}
	out.Nlink = 1 // unknown, or find would count on the real number of subdirectories
	return nil
}

// statReal describes the real file behind a node. If another one has its name, ESTALE makes the kernel look that up.
func (n *node) statReal(name string) (unix.Stat_t, error) {
	stat, err := n.project.stat(name)
	if isAbsent(err) || err == nil && !n.is(&stat) {
		err = unix.ESTALE
	}
	return stat, err
}

func (n *node) is(stat *unix.Stat_t) bool {
	return n.Mode() == stat.Mode&unix.S_IFMT && (n.isListedDir || n.real.Load() == n.project.inodeOf(stat))
}

// thaw turns a frozen node into the real file that has its name.
func (n *node) thaw() error {
	f := n.frozen.Load()
	if f == nil {
		return nil
	}
	if err := n.project.thaw(f); err != nil {
		return err
	}
	stat, err := n.project.stat(f.Path)
	if isAbsent(err) || err == nil && stat.Mode&unix.S_IFMT != n.Mode() {
		return unix.ESTALE
	}
	if err == nil {
		n.real.Store(n.project.inodeOf(&stat))
		n.frozen.Store(nil)
	}
	return err
}

// Getattr implements fs.NodeGetattrer.
func (n *node) Getattr(_ context.Context, open fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	if f := n.frozen.Load(); f != nil {
		n.project.describe(f, &out.Attr)
		out.SetTimeout(listedTimeout)
		return 0
	}
	var stat unix.Stat_t
	name, err := n.path("")
	switch h, isFile := open.(*openFile); {
	case isFile:
		err = h.use(func(fd int) error { return unix.Fstat(fd, &stat) })
	case err != nil:
	case n.isListedDir:
		return errnoOf(n.project.describeDir(name, &out.Attr))
	default:
		stat, err = n.statReal(name)
	}
	out.Attr = attributesOf(&stat)
	return errnoOf(err)
}

// Setattr implements fs.NodeSetattrer.
func (n *node) Setattr(ctx context.Context, open fs.FileHandle, in *fuse.SetAttrIn, out *fuse.AttrOut) syscall.Errno {
	if err := n.setAttributes(ctx, open, in); err != nil {
		return errnoOf(err)
	}
	errno := n.Getattr(ctx, open, out)
	out.Ino = n.StableAttr().Ino
	return errno
}

func (n *node) setAttributes(ctx context.Context, open fs.FileHandle, in *fuse.SetAttrIn) error {
	p := n.project
	_, isResized := in.GetSize()
	if h, isFile := open.(*openFile); isFile && h.isWritable {
		defer h.change.noteSoon()
		return h.use(func(fd int) error { return changeOpenFile(fd, in) })
	}
	name, err := n.pathToChange(ctx, "")
	if h := n.lastOpened.Load(); err == unix.ESTALE && h != nil && n.frozen.Load() == nil { // fchmod does not name its descriptor
		return h.use(func(fd int) error { return changeOpenFile(fd, in) })
	}
	if err != nil {
		return err
	}
	if f := n.frozen.Load(); f != nil && !isResized {
		f.setAttributes(in)
		return nil
	}
	if err := errors.Join(n.thaw(), p.ensureDir(name)); err != nil {
		return err
	}
	if _, err := n.statReal(name); err != nil {
		return err
	}
	if _, setsTime := in.GetMTime(); (isResized || setsTime) && !n.IsDir() {
		c, err := p.beginChange(name, false)
		if err != nil {
			return err
		}
		defer c.noteNow()
	}
	if isResized {
		f, _, err := p.open(name, unix.O_WRONLY, 0)
		if err != nil {
			return err
		}
		return errors.Join(changeOpenFile(int(f.Fd()), in), f.Close())
	}
	return changeAttributes(p.real, path.Clean(name), unix.AT_SYMLINK_NOFOLLOW, in)
}

func changeOpenFile(fd int, in *fuse.SetAttrIn) error {
	if size, ok := in.GetSize(); ok {
		if err := unix.Ftruncate(fd, int64(size)); err != nil {
			return err
		}
		if in.Valid&(fuse.FATTR_MODE|fuse.FATTR_UID|fuse.FATTR_GID) == 0 { // that has set the time, which only an owner may do again
			return nil
		}
	}
	return changeAttributes(unix.AT_FDCWD, descriptorPath(fd), 0, in)
}

// changeAttributes applies all changes but that of the size.
func changeAttributes(dir int, name string, flags int, in *fuse.SetAttrIn) error {
	if in.Valid&(fuse.FATTR_UID|fuse.FATTR_GID) != 0 {
		uid, _ := in.GetUID() // -1 if it is not set
		gid, _ := in.GetGID()
		if err := unix.Fchownat(dir, name, int(int32(uid)), int(int32(gid)), flags); err != nil {
			return err
		}
	}
	if mode, ok := in.GetMode(); ok {
		if err := unix.Fchmodat(dir, name, mode, 0); err != nil {
			return err
		}
	}
	if in.Valid&(fuse.FATTR_ATIME|fuse.FATTR_MTIME) == 0 {
		return nil
	}
	timeOf := func(isSet, isNow uint32, seconds uint64, nanoseconds uint32) unix.Timespec {
		switch {
		case in.Valid&isNow != 0:
			return unix.Timespec{Nsec: unix.UTIME_NOW}
		case in.Valid&isSet == 0:
			return unix.Timespec{Nsec: unix.UTIME_OMIT}
		}
		return unix.Timespec{Sec: int64(seconds), Nsec: int64(nanoseconds)}
	}
	return unix.UtimesNanoAt(dir, name, []unix.Timespec{
		timeOf(fuse.FATTR_ATIME, fuse.FATTR_ATIME_NOW, in.Atime, in.Atimensec),
		timeOf(fuse.FATTR_MTIME, fuse.FATTR_MTIME_NOW, in.Mtime, in.Mtimensec),
	}, flags)
}

// Access implements fs.NodeAccesser.
func (n *node) Access(ctx context.Context, mask uint32) syscall.Errno {
	p := n.project
	name, err := n.pathFor(ctx, "")
	if err != nil {
		return errnoOf(err)
	}
	if mask&unix.W_OK != 0 && p.isReadOnly(name) {
		return unix.EROFS
	}
	if f := n.frozen.Load(); f != nil {
		var attr fuse.Attr
		if p.describe(f, &attr); mask&^(attr.Mode>>6|unix.R_OK) != 0 {
			return unix.EACCES
		}
		return 0
	}
	err = unix.Faccessat(p.real, path.Clean(name), mask, 0)
	if n.isListedDir && (isAbsent(err) || mask&unix.W_OK == 0) {
		return 0
	}
	return errnoOf(err)
}

// Readlink implements fs.NodeReadlinker.
func (n *node) Readlink(ctx context.Context) ([]byte, syscall.Errno) {
	name, err := n.pathFor(ctx, "")
	if err != nil {
		return nil, errnoOf(err)
	}
	if f := n.frozen.Load(); f != nil {
		target, err := n.project.readFrozen(f)
		return target, errnoOf(err)
	}
	target := make([]byte, unix.PathMax)
	size, err := unix.Readlinkat(n.project.real, name, target)
	return target[:max(size, 0)], errnoOf(err)
}

// Statfs implements fs.NodeStatfser.
func (n *node) Statfs(_ context.Context, out *fuse.StatfsOut) syscall.Errno {
	var stat syscall.Statfs_t
	err := syscall.Fstatfs(n.project.real, &stat)
	out.FromStatfsT(&stat)
	return errnoOf(err)
}
