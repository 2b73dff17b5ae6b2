// Package faultfs is an in-memory FUSE file system for testing durability. It simulates power
// losses, which discard all unsynced file data and directory entries. It can also fail or delay
// syncs and report that it is full.
//
// Mount returns a Disk, whose methods inject the faults. MountHome instead imitates an NFS home
// directory with root_squash.
//
// The file system is stricter than common ones, as POSIX allows: syncing a file does not make its
// directory entry durable; only syncing the directory does.
package faultfs

import (
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// sectorSize is the unit, in bytes, in which data reaches the disk atomically.
const sectorSize = 512

// rootID is the FUSE node ID of the root directory.
const rootID = fuse.FUSE_ROOT_ID

// Event describes an operation that is about to modify the disk.
type Event struct {
	Op   string // write, sync, syncdir, create, mkdir, rename, unlink, rmdir, truncate
	Path string // relative to the mount point; for a rename, the new path
}

// Faults describes how a disk misbehaves while it has power. The zero value is a healthy disk.
type Faults struct {
	SyncError syscall.Errno // error returned by every sync; 0 for none
	SyncDelay time.Duration // latency added to every sync
	Full      bool          // creating or growing a file fails with ENOSPC
}

// Disk is a mounted in-memory file system. Only synced contents are guaranteed to survive
// PowerLoss.
type Disk struct {
	dir    string
	isHome bool // see MountHome
	server *fuse.Server

	mu       sync.Mutex
	inodes   map[uint64]*inode
	nextID   uint64
	pending  [][]dirChange // unsynced directory changes, oldest first; each is atomic
	faults   Faults
	trap     func(Event) bool
	trapped  chan struct{} // closed when trap returns true
	stopped  bool          // modifications block
	powerOff chan struct{} // closed when the power goes off
}

// inode is a file, directory or symbolic link.
type inode struct {
	id      uint64
	path    string // most recent path
	attr    attr
	data    []byte            // file contents or symbolic link target
	entries map[string]uint64 // directory entries: inode IDs by name
	dirty   map[int]bool      // unsynced sectors, by index
	durable image             // contents that survive a power loss
}

// attr holds the metadata set by chmod, chown and the like. It is always durable, since Muster
// does not depend on its durability.
type attr struct {
	mode, uid, gid uint32
	mtime          time.Time
}

// image is the durable contents of an inode.
type image struct {
	data    []byte
	entries map[string]uint64
}

// dirChange sets a directory entry, or removes it if id is 0.
type dirChange struct {
	dir  uint64
	name string
	id   uint64
}

func newDisk(dir string) *Disk {
	d := &Disk{dir: dir, inodes: map[uint64]*inode{}, nextID: rootID + 1}
	d.inodes[rootID] = &inode{id: rootID, attr: attr{mode: syscall.S_IFDIR | 0o755, mtime: time.Now()},
		entries: map[string]uint64{}, durable: image{entries: map[string]uint64{}}}
	return d
}

// SetFaults replaces the disk's faults.
func (d *Disk) SetFaults(f Faults) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.faults = f
}

// Stop blocks all further modifications. A process that attempts one waits until it is killed or
// the power goes off.
func (d *Disk) Stop() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.stopped = true
}

// Trap stops the disk in the middle of the first modification for which f returns true, and then
// closes the returned channel. f is called with the disk locked.
func (d *Disk) Trap(f func(Event) bool) <-chan struct{} {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.trap = f
	d.trapped = make(chan struct{})
	return d.trapped
}

// beginChange is called with d.mu held before each modification, and returns fuse.OK if it may
// proceed. On a stopped disk it releases the lock, waits for the power to go off or the request to
// be interrupted, and returns an error. If e triggers the trap, partial (which may be nil) applies
// the part of the modification that precedes the power failure.
func (d *Disk) beginChange(cancel <-chan struct{}, e Event, partial func()) fuse.Status {
	if !d.stopped && d.trap != nil && d.trap(e) {
		d.trap = nil
		d.stopped = true
		if partial != nil {
			partial()
		}
		close(d.trapped)
	}
	if !d.stopped {
		return fuse.OK
	}
	off := d.powerOff
	d.mu.Unlock()
	defer d.mu.Lock()
	select {
	case <-off:
		return fuse.EIO
	// Interrupted by a signal; unless it is fatal, the kernel or the program retries.
	case <-cancel:
		return fuse.EINTR
	}
}

// write updates a file's data without making it durable. The disk's lock must be held.
func (n *inode) write(data []byte, offset int) {
	n.resize(max(len(n.data), offset+len(data)))
	copy(n.data[offset:], data)
	for s := offset / sectorSize; s*sectorSize < offset+len(data); s++ {
		n.dirty[s] = true
	}
	n.attr.mtime = time.Now()
}

// resize truncates a file or extends it with zeros.
func (n *inode) resize(size int) {
	if size <= len(n.data) {
		n.data = n.data[:size]
		return
	}
	for s := len(n.data) / sectorSize; s*sectorSize < size; s++ {
		n.dirty[s] = true
	}
	n.data = append(n.data, make([]byte, size-len(n.data))...)
}

// sync makes a file's data durable. The disk's lock must be held.
func (n *inode) sync() { n.persist(len(n.data), func() bool { return true }) }

// persist sets the file's durable size and persists each dirty sector for which shouldWrite
// returns true.
func (n *inode) persist(size int, shouldWrite func() bool) {
	if size <= len(n.durable.data) {
		n.durable.data = n.durable.data[:size]
	} else {
		n.durable.data = append(n.durable.data, make([]byte, size-len(n.durable.data))...)
	}
	for _, s := range slices.Sorted(maps.Keys(n.dirty)) {
		if from, to := s*sectorSize, min((s+1)*sectorSize, size, len(n.data)); from < to && shouldWrite() {
			copy(n.durable.data[from:to], n.data[from:to])
		}
	}
	n.dirty = map[int]bool{}
}

// changeEntries atomically applies directory changes, without making them durable. d.mu must be
// held.
func (d *Disk) changeEntries(list ...dirChange) {
	for _, e := range list {
		dir := d.inodes[e.dir]
		if e.id == 0 {
			delete(dir.entries, e.name)
			continue
		}
		dir.entries[e.name] = e.id
		d.inodes[e.id].path = joinPath(dir.path, e.name)
	}
	d.pending = append(d.pending, list)
}

func joinPath(dir, name string) string {
	if dir == "" {
		return name
	}
	return dir + "/" + name
}

// syncDir makes all pending changes that touch a directory durable. d.mu must be held.
func (d *Disk) syncDir(id uint64) {
	var left [][]dirChange
	for _, c := range d.pending {
		if slices.ContainsFunc(c, func(e dirChange) bool { return e.dir == id }) {
			d.persistEntries(c)
		} else {
			left = append(left, c)
		}
	}
	d.pending = left
}

func (d *Disk) persistEntries(list []dirChange) {
	for _, e := range list {
		if names := d.inodes[e.dir].durable.entries; e.id == 0 {
			delete(names, e.name)
		} else {
			names[e.name] = e.id
		}
	}
}

// discardUnsynced reverts the disk to its durable contents. If rng is not nil, some unsynced
// changes survive: a random subset of the dirty sectors and a random prefix of the directory
// changes.
func (d *Disk) discardUnsynced(rng *rand.Rand) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if rng != nil {
		for _, id := range slices.Sorted(maps.Keys(d.inodes)) {
			if n := d.inodes[id]; len(n.dirty) > 0 || len(n.data) != len(n.durable.data) {
				size := len(n.durable.data)
				if rng.IntN(2) == 0 {
					size = len(n.data)
				}
				n.persist(size, func() bool { return rng.IntN(2) == 0 })
			}
		}
		for _, c := range d.pending[:rng.IntN(len(d.pending)+1)] {
			d.persistEntries(c)
		}
	}
	d.pending = nil
	d.restoreDurable()
}

// restoreDurable resets every inode to its durable image and drops those that are unreachable from
// the root.
func (d *Disk) restoreDurable() {
	found := map[uint64]*inode{}
	var visit func(id uint64, path string)
	visit = func(id uint64, path string) {
		n := d.inodes[id]
		n.path = path
		n.data = slices.Clone(n.durable.data)
		n.entries = maps.Clone(n.durable.entries)
		n.dirty = map[int]bool{}
		found[id] = n
		for name, child := range n.entries {
			visit(child, joinPath(path, name))
		}
	}
	visit(rootID, "")
	d.inodes = found
}
