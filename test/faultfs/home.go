package faultfs

import (
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// MountHome mounts an empty home directory at a directory that is there, as a server of
// NFS with root_squash has it: the user does there what he likes, and root can neither
// enter it nor open anything in it. It needs /dev/fuse and root.
func MountHome(dir string, uid, gid uint32) (*Disk, error) {
	d := newDisk(dir)
	d.home = true
	a := &d.nodes[rootID].attr
	a.mode = syscall.S_IFDIR | 0o700
	a.uid = uid
	a.gid = gid
	return d, d.mount()
}

// home answers the kernel for a home directory. It judges by who asks, which is who a
// thread is for files (setfsuid(2)), as NFS does.
type home struct{ *files }

// squashed refuses root what is closed to others.
func (h home) squashed(in *fuse.InHeader) fuse.Status {
	h.disk.mu.Lock()
	defer h.disk.mu.Unlock()
	if in.Uid == 0 && h.disk.nodes[in.NodeId].attr.mode&0o7 == 0 {
		return fuse.EACCES
	}
	return fuse.OK
}

func (h home) Access(_ <-chan struct{}, in *fuse.AccessIn) fuse.Status {
	return h.squashed(&in.InHeader)
}

func (h home) Lookup(cancel <-chan struct{}, in *fuse.InHeader, name string, out *fuse.EntryOut) fuse.Status {
	if s := h.squashed(in); s != fuse.OK {
		return s
	}
	s := h.files.Lookup(cancel, in, name, out)
	out.EntryValid = 0 // the next may be somebody else
	return s
}

func (h home) Create(cancel <-chan struct{}, in *fuse.CreateIn, name string, out *fuse.CreateOut) fuse.Status {
	if s := h.squashed(&in.InHeader); s != fuse.OK {
		return s
	}
	s := h.files.Create(cancel, in, name, out)
	out.EntryValid = 0
	return s
}

func (h home) Mkdir(cancel <-chan struct{}, in *fuse.MkdirIn, name string, out *fuse.EntryOut) fuse.Status {
	if s := h.squashed(&in.InHeader); s != fuse.OK {
		return s
	}
	s := h.files.Mkdir(cancel, in, name, out)
	out.EntryValid = 0
	return s
}

func (h home) Open(cancel <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	if s := h.squashed(&in.InHeader); s != fuse.OK {
		return s
	}
	return h.files.Open(cancel, in, out)
}

func (h home) OpenDir(cancel <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	if s := h.squashed(&in.InHeader); s != fuse.OK {
		return s
	}
	return h.files.OpenDir(cancel, in, out)
}
