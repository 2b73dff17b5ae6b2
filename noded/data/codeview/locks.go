package codeview

import (
	"context"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// The job's locks are taken on the real files, so that they exclude other jobs and nodes. A record lock belongs to a process, not to
// a descriptor. Each owner therefore gets an open file of its own, whose locks (F_OFD_SETLK) stand for the owner's.

// lockTable holds the record locks of the job.
type lockTable struct {
	mu      sync.Mutex
	holders map[*node]map[uint64]*lockHolder // by the kernel's ID of the owner
}

// lockHolder holds the locks of one owner on one file.
type lockHolder struct {
	file    *os.File
	through *openFile // with which the owner took the first lock
}

// holder returns the open file for the locks of an owner.
func (t *lockTable) holder(h *openFile, owner uint64) (*os.File, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if holder := t.holders[h.node][owner]; holder != nil {
		return holder.file, nil
	}
	var file *os.File
	err := withDescriptor(h.lockTarget(), func(fd int) (err error) {
		for _, access := range []int{os.O_RDWR, os.O_RDONLY, os.O_WRONLY} { // the owner may open the file in another way later
			if file, err = os.OpenFile(descriptorPath(fd), access, 0); err == nil {
				break
			}
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	if t.holders == nil {
		t.holders = map[*node]map[uint64]*lockHolder{}
	}
	if t.holders[h.node] == nil {
		t.holders[h.node] = map[uint64]*lockHolder{}
	}
	t.holders[h.node][owner] = &lockHolder{file: file, through: h}
	return file, nil
}

// release drops the selected locks on a file.
func (t *lockTable) release(n *node, isSelected func(owner uint64, holder *lockHolder) bool) {
	var files []*os.File
	t.mu.Lock()
	for owner, holder := range t.holders[n] {
		if isSelected(owner, holder) {
			files = append(files, holder.file)
			delete(t.holders[n], owner)
		}
	}
	if len(t.holders[n]) == 0 {
		delete(t.holders, n)
	}
	t.mu.Unlock()
	for _, file := range files {
		file.Close()
	}
}

// releaseFile drops the locks that belong to an open file.
func (t *lockTable) releaseFile(h *openFile) {
	t.release(h.node, func(_ uint64, holder *lockHolder) bool { return holder.through == h })
}

// closeWatcher drops the record locks of a process when it closes a file. Package fs does not tell Flush whose they are, so it
// passes that on as a request to unlock.
type closeWatcher struct{ fuse.RawFileSystem }

// dropAll is a flag of a lock request that the kernel does not use.
const dropAll = 1 << 31

// Flush implements fuse.RawFileSystem.
func (w closeWatcher) Flush(cancel <-chan struct{}, in *fuse.FlushIn) fuse.Status {
	defer w.SetLk(cancel, &fuse.LkIn{InHeader: in.InHeader, Fh: in.Fh, Owner: in.LockOwner, LkFlags: dropAll})
	return w.RawFileSystem.Flush(cancel, in)
}

// lockTarget returns the file to lock. The store's copy serves only if the real file is gone, because equal files share it.
func (h *openFile) lockTarget() *os.File {
	h.mu.Lock()
	defer h.mu.Unlock()
	if f := h.node.frozen.Load(); f != nil && h.lockable == nil {
		h.lockable, _, _ = h.node.project.open(f.Path, unix.O_RDONLY, 0)
	}
	if h.lockable != nil {
		return h.lockable
	}
	return h.file
}

// Getlk implements fs.FileGetlker.
func (h *openFile) Getlk(_ context.Context, owner uint64, lock *fuse.FileLock, _ uint32, out *fuse.FileLock) syscall.Errno {
	record, err := h.lockRecord(owner, unix.F_OFD_GETLK, lock)
	out.FromFlockT(&record)
	out.Pid = 0
	return errnoOf(err)
}

func (h *openFile) lockRecord(owner uint64, command int, lock *fuse.FileLock) (record syscall.Flock_t, _ error) {
	lock.ToFlockT(&record)
	record.Pid = 0
	file, err := h.node.project.locks.holder(h, owner)
	if err == nil {
		err = withDescriptor(file, func(fd int) error { return syscall.FcntlFlock(uintptr(fd), command, &record) })
	}
	return record, err
}

// Setlk implements fs.FileSetlker.
func (h *openFile) Setlk(_ context.Context, owner uint64, lock *fuse.FileLock, flags uint32) syscall.Errno {
	switch {
	case flags&dropAll != 0:
		h.node.project.locks.release(h.node, func(other uint64, _ *lockHolder) bool { return other == owner })
		return 0
	case flags&fuse.FUSE_LK_FLOCK != 0:
		how := map[uint32]int{unix.F_RDLCK: unix.LOCK_SH, unix.F_WRLCK: unix.LOCK_EX, unix.F_UNLCK: unix.LOCK_UN}[lock.Typ]
		return errnoOf(withDescriptor(h.lockTarget(), func(fd int) error { return unix.Flock(fd, how|unix.LOCK_NB) }))
	}
	_, err := h.lockRecord(owner, unix.F_OFD_SETLK, lock)
	return errnoOf(err)
}

// Setlkw implements fs.FileSetlkwer. It polls, because the caller could not be killed while the server waits in the kernel.
func (h *openFile) Setlkw(ctx context.Context, owner uint64, lock *fuse.FileLock, flags uint32) syscall.Errno {
	const maxPause = 50 * time.Millisecond
	for pause := time.Millisecond; ; pause = min(2*pause, maxPause) {
		if errno := h.Setlk(ctx, owner, lock, flags); errno != unix.EAGAIN {
			return errno
		}
		select {
		case <-ctx.Done():
			return unix.EINTR
		case <-time.After(pause):
		}
	}
}
