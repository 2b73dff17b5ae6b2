package faultfs

import (
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// MountHome mounts an empty home directory, owned by uid and gid, on the existing directory dir.
// It behaves like an NFS export with root_squash: the owner has full access, while root can
// neither enter it nor open anything in it. It requires /dev/fuse and root.
func MountHome(dir string, uid, gid uint32) (*Disk, error) {
	d := newDisk(dir)
	d.isHome = true
	a := &d.inodes[rootID].attr
	a.mode = syscall.S_IFDIR | 0o700
	a.uid = uid
	a.gid = gid
	return d, d.mount()
}

// homeFS serves FUSE requests for a home directory. Like NFS, it checks access against the calling
// thread's file system UID (see setfsuid(2)).
type homeFS struct{ *fileSystem }

// checkRootSquash denies root access to an inode that grants no permissions to others.
func (h homeFS) checkRootSquash(in *fuse.InHeader) fuse.Status {
	h.disk.mu.Lock()
	defer h.disk.mu.Unlock()
	if in.Uid == 0 && h.disk.inodes[in.NodeId].attr.mode&0o7 == 0 {
		return fuse.EACCES
	}
	return fuse.OK
}

func (h homeFS) Access(_ <-chan struct{}, in *fuse.AccessIn) fuse.Status {
	return h.checkRootSquash(&in.InHeader)
}

func (h homeFS) Lookup(cancel <-chan struct{}, in *fuse.InHeader, name string, out *fuse.EntryOut) fuse.Status {
	if s := h.checkRootSquash(in); s != fuse.OK {
		return s
	}
	s := h.fileSystem.Lookup(cancel, in, name, out)
	out.EntryValid = 0 // do not cache: the next lookup may come from another user
	return s
}

func (h homeFS) Create(cancel <-chan struct{}, in *fuse.CreateIn, name string, out *fuse.CreateOut) fuse.Status {
	if s := h.checkRootSquash(&in.InHeader); s != fuse.OK {
		return s
	}
	s := h.fileSystem.Create(cancel, in, name, out)
	out.EntryValid = 0
	return s
}

func (h homeFS) Mkdir(cancel <-chan struct{}, in *fuse.MkdirIn, name string, out *fuse.EntryOut) fuse.Status {
	if s := h.checkRootSquash(&in.InHeader); s != fuse.OK {
		return s
	}
	s := h.fileSystem.Mkdir(cancel, in, name, out)
	out.EntryValid = 0
	return s
}

func (h homeFS) Open(cancel <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	if s := h.checkRootSquash(&in.InHeader); s != fuse.OK {
		return s
	}
	return h.fileSystem.Open(cancel, in, out)
}

func (h homeFS) OpenDir(cancel <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	if s := h.checkRootSquash(&in.InHeader); s != fuse.OK {
		return s
	}
	return h.fileSystem.OpenDir(cancel, in, out)
}
