package faultfs

import (
	"maps"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// fileSystem serves the kernel's FUSE requests for a Disk.
type fileSystem struct {
	fuse.RawFileSystem
	disk *Disk

	mu         sync.Mutex
	openDirs   map[uint64][]fuse.DirEntry // entries of each open directory at its last read from the start, by handle
	lastHandle uint64
}

// cacheSeconds is how long the kernel may cache entries and attributes. It can be long because all
// changes go through the kernel.
const cacheSeconds = 3600

func (n *inode) fillAttr(a *fuse.Attr) {
	a.Ino = n.id
	a.Mode = n.attr.mode
	a.Nlink = 1
	a.Uid = n.attr.uid
	a.Gid = n.attr.gid
	a.Size = uint64(len(n.data))
	a.Blksize = 4096
	a.Blocks = (a.Size + 511) / 512
	a.SetTimes(&n.attr.mtime, &n.attr.mtime, &n.attr.mtime)
}

func (n *inode) fillEntry(out *fuse.EntryOut) {
	out.NodeId = n.id
	out.EntryValid = cacheSeconds
	out.AttrValid = cacheSeconds
	n.fillAttr(&out.Attr)
}

// lookup returns the inode with the given name in a directory, or nil. d.mu must be held.
func (d *Disk) lookup(dir uint64, name string) *inode {
	parent := d.inodes[dir]
	if parent == nil || parent.entries[name] == 0 {
		return nil
	}
	return d.inodes[parent.entries[name]]
}

func (f *fileSystem) Lookup(_ <-chan struct{}, in *fuse.InHeader, name string, out *fuse.EntryOut) fuse.Status {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	n := f.disk.lookup(in.NodeId, name)
	if n == nil {
		return fuse.ENOENT
	}
	n.fillEntry(out)
	return fuse.OK
}

func (f *fileSystem) GetAttr(_ <-chan struct{}, in *fuse.GetAttrIn, out *fuse.AttrOut) fuse.Status {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	out.AttrValid = cacheSeconds
	f.disk.inodes[in.NodeId].fillAttr(&out.Attr)
	return fuse.OK
}

func (f *fileSystem) SetAttr(cancel <-chan struct{}, in *fuse.SetAttrIn, out *fuse.AttrOut) fuse.Status {
	d := f.disk
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.inodes[in.NodeId]
	if size, ok := in.GetSize(); ok {
		if s := d.beginChange(cancel, Event{"truncate", n.path}, nil); s != fuse.OK {
			return s
		}
		if d.faults.Full && size > uint64(len(n.data)) {
			return fuse.Status(syscall.ENOSPC)
		}
		n.resize(int(size))
	}
	if mode, ok := in.GetMode(); ok {
		n.attr.mode = n.attr.mode&syscall.S_IFMT | mode&0o7777
	}
	if uid, ok := in.GetUID(); ok {
		n.attr.uid = uid
	}
	if gid, ok := in.GetGID(); ok {
		n.attr.gid = gid
	}
	if t, ok := in.GetMTime(); ok {
		n.attr.mtime = t
	}
	out.AttrValid = cacheSeconds
	n.fillAttr(&out.Attr)
	return fuse.OK
}

// createInode adds a new inode to a directory. The disk's lock must be held.
func (f *fileSystem) createInode(cancel <-chan struct{}, op string, in *fuse.InHeader, name string, mode uint32, out *fuse.EntryOut) (*inode, fuse.Status) {
	d := f.disk
	if s := d.beginChange(cancel, Event{op, joinPath(d.inodes[in.NodeId].path, name)}, nil); s != fuse.OK {
		return nil, s
	}
	if d.lookup(in.NodeId, name) != nil {
		return nil, fuse.Status(syscall.EEXIST)
	}
	if d.faults.Full {
		return nil, fuse.Status(syscall.ENOSPC)
	}
	n := &inode{id: d.nextID, attr: attr{mode: mode, uid: in.Uid, gid: in.Gid, mtime: time.Now()}, dirty: map[int]bool{}}
	if mode&syscall.S_IFMT == syscall.S_IFDIR {
		n.entries = map[string]uint64{}
		n.durable.entries = map[string]uint64{}
	}
	d.nextID++
	d.inodes[n.id] = n
	d.changeEntries(dirChange{in.NodeId, name, n.id})
	n.fillEntry(out)
	return n, fuse.OK
}

func (f *fileSystem) Mkdir(cancel <-chan struct{}, in *fuse.MkdirIn, name string, out *fuse.EntryOut) fuse.Status {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	_, s := f.createInode(cancel, "mkdir", &in.InHeader, name, syscall.S_IFDIR|in.Mode&0o7777, out)
	return s
}

func (f *fileSystem) Mknod(cancel <-chan struct{}, in *fuse.MknodIn, name string, out *fuse.EntryOut) fuse.Status {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	_, s := f.createInode(cancel, "create", &in.InHeader, name, in.Mode, out)
	return s
}

func (f *fileSystem) Symlink(cancel <-chan struct{}, in *fuse.InHeader, to, name string, out *fuse.EntryOut) fuse.Status {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	n, s := f.createInode(cancel, "create", in, name, syscall.S_IFLNK|0o777, out)
	if s == fuse.OK {
		n.data = []byte(to)
		n.durable.data = []byte(to)
		n.fillEntry(out)
	}
	return s
}

func (f *fileSystem) Readlink(_ <-chan struct{}, in *fuse.InHeader) ([]byte, fuse.Status) {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	return slices.Clone(f.disk.inodes[in.NodeId].data), fuse.OK
}

func (f *fileSystem) Create(cancel <-chan struct{}, in *fuse.CreateIn, name string, out *fuse.CreateOut) fuse.Status {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	_, s := f.createInode(cancel, "create", &in.InHeader, name, syscall.S_IFREG|in.Mode&0o7777, &out.EntryOut)
	out.OpenFlags = fuse.FOPEN_KEEP_CACHE
	return s
}

func (f *fileSystem) remove(cancel <-chan struct{}, op string, in *fuse.InHeader, name string) fuse.Status {
	d := f.disk
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.lookup(in.NodeId, name)
	if n == nil {
		return fuse.ENOENT
	}
	if s := d.beginChange(cancel, Event{op, n.path}, nil); s != fuse.OK {
		return s
	}
	if len(n.entries) > 0 {
		return fuse.Status(syscall.ENOTEMPTY)
	}
	d.changeEntries(dirChange{in.NodeId, name, 0})
	return fuse.OK
}

func (f *fileSystem) Unlink(cancel <-chan struct{}, in *fuse.InHeader, name string) fuse.Status {
	return f.remove(cancel, "unlink", in, name)
}

func (f *fileSystem) Rmdir(cancel <-chan struct{}, in *fuse.InHeader, name string) fuse.Status {
	return f.remove(cancel, "rmdir", in, name)
}

func (f *fileSystem) Rename(cancel <-chan struct{}, in *fuse.RenameIn, from, to string) fuse.Status {
	d := f.disk
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.lookup(in.NodeId, from)
	if n == nil {
		return fuse.ENOENT
	}
	if in.Flags != 0 {
		return fuse.Status(syscall.EINVAL)
	}
	if s := d.beginChange(cancel, Event{"rename", joinPath(d.inodes[in.Newdir].path, to)}, nil); s != fuse.OK {
		return s
	}
	if old := d.lookup(in.Newdir, to); old != nil && len(old.entries) > 0 {
		return fuse.Status(syscall.ENOTEMPTY)
	}
	d.changeEntries(dirChange{in.NodeId, from, 0}, dirChange{in.Newdir, to, n.id})
	return fuse.OK
}

func (f *fileSystem) Open(_ <-chan struct{}, _ *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	out.OpenFlags = fuse.FOPEN_KEEP_CACHE
	return fuse.OK
}

func (f *fileSystem) Read(_ <-chan struct{}, in *fuse.ReadIn, _ []byte) (fuse.ReadResult, fuse.Status) {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	data := f.disk.inodes[in.NodeId].data
	from := min(int(in.Offset), len(data))
	return fuse.ReadResultData(slices.Clone(data[from:min(from+int(in.Size), len(data))])), fuse.OK
}

func (f *fileSystem) Write(cancel <-chan struct{}, in *fuse.WriteIn, data []byte) (uint32, fuse.Status) {
	d := f.disk
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.inodes[in.NodeId]
	do := func() { n.write(data, int(in.Offset)) }
	if s := d.beginChange(cancel, Event{"write", n.path}, do); s != fuse.OK {
		return 0, s
	}
	if d.faults.Full && int(in.Offset)+len(data) > len(n.data) {
		return 0, fuse.Status(syscall.ENOSPC)
	}
	do()
	if in.Flags&syscall.O_DSYNC != 0 {
		if s := f.sync(n); s != fuse.OK {
			return 0, s
		}
	}
	return uint32(len(data)), fuse.OK
}

// sync makes a file or directory durable, subject to the injected faults. The disk's lock must be
// held; it is released during an injected delay.
func (f *fileSystem) sync(n *inode) fuse.Status {
	d := f.disk
	if delay := d.faults.SyncDelay; delay > 0 {
		d.mu.Unlock()
		time.Sleep(delay) // the injected delay
		d.mu.Lock()
	}
	if d.faults.SyncError != 0 {
		return fuse.Status(d.faults.SyncError)
	}
	if n.entries != nil {
		d.syncDir(n.id)
	} else {
		n.sync()
	}
	return fuse.OK
}

func (f *fileSystem) Fsync(cancel <-chan struct{}, in *fuse.FsyncIn) fuse.Status {
	return f.handleSync(cancel, "sync", in.NodeId)
}

func (f *fileSystem) FsyncDir(cancel <-chan struct{}, in *fuse.FsyncIn) fuse.Status {
	return f.handleSync(cancel, "syncdir", in.NodeId)
}

func (f *fileSystem) handleSync(cancel <-chan struct{}, op string, id uint64) fuse.Status {
	d := f.disk
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.inodes[id]
	if s := d.beginChange(cancel, Event{op, n.path}, nil); s != fuse.OK {
		return s
	}
	return f.sync(n)
}

func (f *fileSystem) Flush(<-chan struct{}, *fuse.FlushIn) fuse.Status { return fuse.OK }

func (f *fileSystem) OpenDir(_ <-chan struct{}, _ *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lastHandle++
	out.Fh = f.lastHandle
	return fuse.OK
}

// listDir returns the current entries of a directory.
func (f *fileSystem) listDir(id uint64) []fuse.DirEntry {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	var list []fuse.DirEntry
	names := f.disk.inodes[id].entries
	for i, name := range slices.Sorted(maps.Keys(names)) {
		list = append(list, fuse.DirEntry{Name: name, Ino: names[name], Mode: f.disk.inodes[names[name]].attr.mode, Off: uint64(i) + 1})
	}
	return list
}

func (f *fileSystem) ReadDir(_ <-chan struct{}, in *fuse.ReadIn, out *fuse.DirEntryList) fuse.Status {
	var list []fuse.DirEntry
	if in.Offset == 0 { // a rewind shows the changes, as rewinddir(3) requires
		list = f.listDir(in.NodeId)
	}
	f.mu.Lock()
	if in.Offset == 0 {
		f.openDirs[in.Fh] = list
	}
	list = f.openDirs[in.Fh]
	f.mu.Unlock()
	for _, e := range list[min(int(in.Offset), len(list)):] {
		if !out.AddDirEntry(e) {
			break
		}
	}
	return fuse.OK
}

func (f *fileSystem) ReleaseDir(in *fuse.ReleaseIn) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.openDirs, in.Fh)
}

func (f *fileSystem) StatFs(_ <-chan struct{}, _ *fuse.InHeader, out *fuse.StatfsOut) fuse.Status {
	out.Bsize = 4096
	out.Frsize = 4096
	out.NameLen = 255
	out.Blocks = 1 << 28
	out.Bfree = 1 << 28
	out.Bavail = 1 << 28
	return fuse.OK
}
