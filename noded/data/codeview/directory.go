package codeview

import (
	"context"
	"path"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// openDir is a directory that the job has opened. The library serializes its calls.
type openDir struct {
	node    *node
	entries []fuse.DirEntry // nil until it is read
	next    uint64
}

var _ interface {
	fs.FileReaddirenter
	fs.FileSeekdirer
	fs.FileFsyncdirer
} = (*openDir)(nil)

// OpendirHandle implements fs.NodeOpendirHandler.
func (n *node) OpendirHandle(ctx context.Context, _ uint32) (fs.FileHandle, uint32, syscall.Errno) {
	return &openDir{node: n}, 0, n.Access(ctx, unix.R_OK)
}

// Readdirent implements fs.FileReaddirenter.
func (d *openDir) Readdirent(context.Context) (*fuse.DirEntry, syscall.Errno) {
	if d.entries == nil {
		name, err := d.node.path("")
		if err == nil {
			d.entries, err = d.node.project.list(name, d.node.StableAttr().Ino)
		}
		if err != nil {
			return nil, errnoOf(err)
		}
	}
	if d.next >= uint64(len(d.entries)) {
		return nil, 0
	}
	entry := d.entries[d.next]
	d.next++
	entry.Off = d.next
	return &entry, 0
}

// Seekdir implements fs.FileSeekdirer.
func (d *openDir) Seekdir(_ context.Context, offset uint64) syscall.Errno {
	d.next = offset
	if offset == 0 {
		d.entries = nil
	}
	return 0
}

// Fsyncdir implements fs.FileFsyncdirer.
func (d *openDir) Fsyncdir(context.Context, uint32) syscall.Errno {
	name, err := d.node.path("")
	if err != nil {
		return errnoOf(err)
	}
	dir, _, err := d.node.project.open(name, unix.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		if isAbsent(err) && d.node.isListedDir {
			return 0
		}
		return errnoOf(err)
	}
	defer dir.Close()
	return errnoOf(dir.Sync())
}

// list returns what the job sees in a directory.
func (p *project) list(dir string, inode uint64) ([]fuse.DirEntry, error) {
	real, err := p.listReal(dir)
	if err != nil && !(isAbsent(err) && p.hasFrozenFiles(dir)) {
		return nil, err
	}
	entries := []fuse.DirEntry{{Name: ".", Mode: unix.S_IFDIR, Ino: inode}, {Name: "..", Mode: unix.S_IFDIR, Ino: inode}}
	listed := p.dirs[dir]
	if listed == nil {
		return append(entries, real...), nil
	}
	isShown := map[string]bool{}
	for _, child := range listed.names {
		name := path.Join(dir, child)
		isFrozen, err := p.isFrozen(p.files[name], false)
		switch {
		case err != nil:
			return nil, err
		case isFrozen:
			entries = append(entries, fuse.DirEntry{Name: child, Mode: p.files[name].kind(), Ino: p.files[name].inode})
		case p.hasFrozenFiles(name):
			entries = append(entries, fuse.DirEntry{Name: child, Mode: unix.S_IFDIR, Ino: p.dirs[name].inode})
		default:
			continue
		}
		isShown[child] = true
	}
	for _, entry := range real {
		if isShown[entry.Name] {
			continue
		}
		isHidden, err := p.isHidden(path.Join(dir, entry.Name), entry.Mode == unix.S_IFDIR)
		if err != nil {
			return nil, err
		}
		if !isHidden {
			entries = append(entries, entry)
		}
	}
	return entries, nil
}

func (p *project) listReal(name string) (entries []fuse.DirEntry, _ error) {
	dir, stat, err := p.open(name, unix.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	buffer := make([]byte, 32<<10)
	for {
		var size int
		err := retry(func() (err error) {
			size, err = unix.Getdents(int(dir.Fd()), buffer)
			return err
		})
		if err != nil || size == 0 {
			return entries, err
		}
		for rest := buffer[:size]; len(rest) > 0; {
			var entry fuse.DirEntry
			rest = rest[entry.Parse(rest):]
			if entry.Name != "." && entry.Name != ".." {
				stat.Ino = entry.Ino
				entry.Ino = p.inodeOf(&stat)
				entries = append(entries, entry)
			}
		}
	}
}

// pathToCreate returns the path of a child that is about to be created or replaced, and prepares that.
func (n *node) pathToCreate(ctx context.Context, child string) (string, error) {
	p := n.project
	name, err := n.pathToChange(ctx, child)
	if err != nil {
		return "", err
	}
	if p.isBytecodeCache(name) {
		return "", unix.EACCES // Python then does without
	}
	if stat, err := p.stat(name); err == nil { // it is the user's, if the job cannot see it
		isHidden, err := p.isHidden(name, stat.Mode&unix.S_IFMT == unix.S_IFDIR)
		if isHidden && err == nil {
			p.notices.tell(noticeEdited, name)
			err = unix.EACCES
		}
		if err != nil {
			return "", err
		}
	}
	return name, p.ensureDir(parentOf(name))
}

// add creates a child with a call that takes its path.
func (n *node) add(ctx context.Context, child string, isDir bool, out *fuse.EntryOut, create func(name string) error) (*fs.Inode, syscall.Errno) {
	p := n.project
	name, err := n.pathToCreate(ctx, child)
	var c *change
	if err == nil {
		c, err = p.beginChange(name, isDir)
	}
	if err == nil {
		err = create(name)
		c.noteNow()
	}
	if err != nil {
		return nil, errnoOf(err)
	}
	stat, err := p.stat(name)
	if err != nil {
		return nil, errnoOf(err)
	}
	if dir := p.dirs[name]; isDir && dir != nil { // as Lookup will find it
		out.Attr = attributesOf(&stat)
		return n.NewInode(ctx, &node{project: p, isListedDir: true}, fs.StableAttr{Mode: unix.S_IFDIR, Ino: dir.inode}), 0
	}
	return n.newRealNode(ctx, &stat, out), 0
}

// Mkdir implements fs.NodeMkdirer.
func (n *node) Mkdir(ctx context.Context, child string, mode uint32, out *fuse.EntryOut) (*fs.Inode, syscall.Errno) {
	return n.add(ctx, child, true, out, func(name string) error { return unix.Mkdirat(n.project.real, name, mode) })
}

// Mknod implements fs.NodeMknoder.
func (n *node) Mknod(ctx context.Context, child string, mode, device uint32, out *fuse.EntryOut) (*fs.Inode, syscall.Errno) {
	return n.add(ctx, child, false, out, func(name string) error { return unix.Mknodat(n.project.real, name, mode, int(device)) })
}

// Symlink implements fs.NodeSymlinker.
func (n *node) Symlink(ctx context.Context, target, child string, out *fuse.EntryOut) (*fs.Inode, syscall.Errno) {
	return n.add(ctx, child, false, out, func(name string) error { return unix.Symlinkat(target, n.project.real, name) })
}

// Link implements fs.NodeLinker. A frozen file counts as on another file system, so that programs copy it.
func (n *node) Link(ctx context.Context, target fs.InodeEmbedder, child string, out *fuse.EntryOut) (*fs.Inode, syscall.Errno) {
	old := target.(*node)
	oldName, err := old.pathToChange(ctx, "")
	if err != nil {
		return nil, errnoOf(err)
	}
	if old.frozen.Load() != nil {
		return nil, unix.EXDEV
	}
	real := n.project.real
	if _, errno := n.add(ctx, child, false, out, func(name string) error { return unix.Linkat(real, oldName, real, name, 0) }); errno != 0 {
		return nil, errno
	}
	return old.EmbeddedInode(), 0
}

// Unlink implements fs.NodeUnlinker.
func (n *node) Unlink(ctx context.Context, child string) syscall.Errno {
	p := n.project
	name, err := n.pathToChange(ctx, child)
	if err == nil {
		err = p.thaw(p.files[name])
	}
	if err != nil {
		return errnoOf(err)
	}
	return errnoOf(p.remove(name, func() error { return unix.Unlinkat(p.real, name, 0) }))
}

// remove runs a call that takes a file's name away, and notes that.
func (p *project) remove(name string, call func() error) error {
	c, err := p.beginChange(name, false)
	if err != nil {
		return err
	}
	c.announceRemoval()
	defer c.noteNow()
	return call()
}

// Rmdir implements fs.NodeRmdirer.
func (n *node) Rmdir(ctx context.Context, child string) syscall.Errno {
	name, err := n.pathToChange(ctx, child)
	switch {
	case err != nil:
		return errnoOf(err)
	case n.project.hasFrozenFiles(name):
		return unix.ENOTEMPTY
	}
	return errnoOf(unix.Unlinkat(n.project.real, name, unix.AT_REMOVEDIR))
}

// Rename implements fs.NodeRenamer. As in an overlay file system, a directory with frozen files has to be copied.
func (n *node) Rename(ctx context.Context, child string, newParent fs.InodeEmbedder, newChild string, flags uint32) syscall.Errno {
	return errnoOf(n.rename(ctx, child, newParent.(*node), newChild, flags))
}

func (n *node) rename(ctx context.Context, child string, newParent *node, newChild string, flags uint32) error {
	p := n.project
	from, err := n.pathToChange(ctx, child)
	if err != nil {
		return err
	}
	moved := n.GetChild(child)
	if moved == nil {
		return unix.ESTALE
	}
	to, err := newParent.pathToCreate(ctx, newChild)
	switch {
	case err != nil:
		return err
	case p.hasFrozenFiles(from):
		return unix.EXDEV
	case p.hasFrozenFiles(to):
		return unix.ENOTEMPTY
	case flags&unix.RENAME_EXCHANGE != 0 && (p.files[from] != nil || p.files[to] != nil):
		return unix.EINVAL
	}
	if err := moved.Operations().(*node).thaw(); err != nil {
		return err
	}
	if err := p.thaw(p.files[to]); err != nil {
		return err
	}
	c, err := p.beginChange(to, moved.IsDir())
	if err != nil {
		return err
	}
	defer c.noteNow()
	return p.remove(from, func() error {
		if flags == 0 {
			return unix.Renameat(p.real, from, p.real, to)
		}
		return unix.Renameat2(p.real, from, p.real, to, uint(flags))
	})
}
