package codeview

import (
	"context"
	"os"
	"strconv"
	"sync"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// openFile is a file that the job has opened.
type openFile struct {
	node       *node
	isWritable bool
	change     *change

	mu   sync.Mutex
	file *os.File // the real file, or the store's copy
	// copy is the store's copy, or nil if the file was opened as a real one. It stays open until the release, for reads in progress.
	copy *os.File
	// lockable is the real file behind a frozen one, once the job has used a lock.
	lockable *os.File
}

var _ interface {
	fs.FileReader
	fs.FileWriter
	fs.FileFlusher
	fs.FileFsyncer
	fs.FileReleaser
	fs.FileAllocater
	fs.FileLseeker
	fs.FileGetlker
	fs.FileSetlker
	fs.FileSetlkwer
} = (*openFile)(nil)

// passedFlags are the flags of open(2) that apply to the real file. O_DIRECT would need aligned buffers.
const passedFlags = unix.O_ACCMODE | unix.O_APPEND | unix.O_TRUNC | unix.O_SYNC | unix.O_DSYNC

func descriptorPath(fd int) string { return "/proc/self/fd/" + strconv.Itoa(fd) }

// Open implements fs.NodeOpener.
func (n *node) Open(ctx context.Context, flags uint32) (fs.FileHandle, uint32, syscall.Errno) {
	h, err := n.open(ctx, int(flags))
	if err != nil {
		return nil, 0, errnoOf(err)
	}
	if h.copy != nil {
		return h, fuse.FOPEN_KEEP_CACHE, 0
	}
	return h, cachingFor(flags), 0
}

func (n *node) open(ctx context.Context, flags int) (*openFile, error) {
	p := n.project
	isChange := flags&(unix.O_ACCMODE|unix.O_TRUNC) != unix.O_RDONLY
	name, err := n.pathFor(ctx, "")
	if last := n.lastOpened.Load(); err == unix.ESTALE && last != nil && n.frozen.Load() == nil { // through /proc/PID/fd
		file, err := last.reopen(flags & passedFlags)
		if err != nil {
			return nil, unix.ESTALE
		}
		return &openFile{node: n, file: file, isWritable: flags&unix.O_ACCMODE != unix.O_RDONLY}, nil
	}
	switch f := n.frozen.Load(); {
	case err != nil:
		return nil, err
	case isChange && p.isReadOnly(name):
		return nil, unix.EROFS
	case f != nil:
		isFrozen, err := p.isFrozen(f, true)
		switch {
		case err != nil:
			return nil, err
		case !isFrozen: // the kernel looks the name up again, and so gets the real size
			return nil, unix.ESTALE
		case !isChange:
			file, err := p.openFrozen(f)
			return &openFile{node: n, file: file, copy: file}, err
		}
		if err := n.thaw(); err != nil {
			return nil, err
		}
	}
	var c *change
	if isChange {
		if c, err = p.beginChange(name, false); err != nil {
			return nil, err
		}
	}
	file, stat, err := p.open(name, flags&passedFlags, 0)
	if isAbsent(err) || err == unix.ELOOP {
		return nil, unix.ESTALE
	}
	if err != nil {
		return nil, err
	}
	if !n.is(&stat) {
		file.Close()
		return nil, unix.ESTALE
	}
	if flags&unix.O_TRUNC != 0 {
		n.isOwn.Store(true)
	}
	if !n.isOwn.Load() && flags&unix.O_ACCMODE != unix.O_WRONLY {
		p.tellIfLive(name)
	}
	return n.newOpenFile(file, flags, c), nil
}

func (n *node) newOpenFile(file *os.File, flags int, c *change) *openFile {
	h := &openFile{node: n, file: file, isWritable: flags&unix.O_ACCMODE != unix.O_RDONLY, change: c}
	c.noteSoon()
	n.lastOpened.Store(h)
	return h
}

// cachingFor returns the FUSE flags for a real file. Through the page cache, an append would be split at page boundaries and
// cached at a guessed offset, and any write would be copied once more.
func cachingFor(flags uint32) uint32 {
	if access := flags & unix.O_ACCMODE; access == unix.O_WRONLY || access == unix.O_RDWR && flags&unix.O_APPEND != 0 {
		return fuse.FOPEN_DIRECT_IO
	}
	return 0
}

// Create implements fs.NodeCreater.
func (n *node) Create(ctx context.Context, child string, flags, mode uint32, out *fuse.EntryOut) (*fs.Inode, fs.FileHandle, uint32, syscall.Errno) {
	name, err := n.pathToCreate(ctx, child)
	var c *change
	if err == nil {
		c, err = n.project.beginChange(name, false)
	}
	if err != nil {
		return nil, nil, 0, errnoOf(err)
	}
	file, stat, err := n.project.open(name, int(flags)&(passedFlags|unix.O_EXCL)|unix.O_CREAT, mode&0o7777)
	if err != nil {
		return nil, nil, 0, errnoOf(err)
	}
	inode := n.newRealNode(ctx, &stat, out)
	created := inode.Operations().(*node)
	created.isOwn.Store(true)
	return inode, created.newOpenFile(file, int(flags), c), cachingFor(flags), 0
}

// current returns the file that holds the content. A reader of a frozen file follows it when the job writes it in place, because
// they share the kernel's cache.
func (h *openFile) current() (*os.File, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.file != h.copy || h.node.frozen.Load() != nil {
		return h.file, nil
	}
	name, err := h.node.path("")
	if err != nil {
		return nil, err
	}
	file, _, err := h.node.project.open(name, unix.O_RDONLY, 0)
	if err == nil {
		h.file = file
	}
	return file, err
}

// use calls f with the descriptor of the content.
func (h *openFile) use(f func(fd int) error) error {
	file, err := h.current()
	if err != nil {
		return err
	}
	return withDescriptor(file, f)
}

func withDescriptor(file *os.File, f func(fd int) error) error {
	conn, err := file.SyscallConn()
	if err != nil {
		return err
	}
	if conn.Control(func(fd uintptr) { err = retry(func() error { return f(int(fd)) }) }) != nil {
		return unix.EBADF
	}
	return err
}

// reopen opens the content again, even if it has no name.
func (h *openFile) reopen(flags int) (file *os.File, err error) {
	err = h.use(func(fd int) error {
		file, err = os.OpenFile(descriptorPath(fd), flags, 0)
		return err
	})
	return file, err
}

// Read implements fs.FileReader.
func (h *openFile) Read(_ context.Context, buffer []byte, offset int64) (result fuse.ReadResult, _ syscall.Errno) {
	err := h.use(func(fd int) error {
		result = fuse.ReadResultFd(uintptr(fd), offset, len(buffer)) // the kernel sends no release before the reply
		return nil
	})
	return result, errnoOf(err)
}

// Write implements fs.FileWriter. With O_APPEND, Linux ignores the offset, which other jobs may have made stale.
func (h *openFile) Write(_ context.Context, data []byte, offset int64) (uint32, syscall.Errno) {
	defer h.change.noteSoon()
	var size int
	err := h.use(func(fd int) (err error) {
		size, err = unix.Pwrite(fd, data, offset)
		return err
	})
	return uint32(max(size, 0)), errnoOf(err)
}

// Flush implements fs.FileFlusher. Closing a duplicate makes NFS write the data, and report a full disk to the job's close(2).
func (h *openFile) Flush(context.Context) syscall.Errno {
	if !h.isWritable {
		return 0
	}
	if name, err := h.node.path(""); err == nil { // it may have been renamed since it was opened
		defer h.node.project.changeOf(name).noteNow()
	}
	return errnoOf(h.use(func(fd int) error {
		duplicate, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 3)
		if err != nil {
			return err
		}
		return unix.Close(duplicate)
	}))
}

// Fsync implements fs.FileFsyncer.
func (h *openFile) Fsync(_ context.Context, flags uint32) syscall.Errno {
	const onlyData = 1
	if flags&onlyData != 0 {
		return errnoOf(h.use(unix.Fdatasync))
	}
	return errnoOf(h.use(unix.Fsync))
}

// Allocate implements fs.FileAllocater.
func (h *openFile) Allocate(_ context.Context, offset, size uint64, mode uint32) syscall.Errno {
	defer h.change.noteSoon()
	return errnoOf(h.use(func(fd int) error { return unix.Fallocate(fd, mode, int64(offset), int64(size)) }))
}

// Lseek implements fs.FileLseeker, for holes.
func (h *openFile) Lseek(_ context.Context, offset uint64, whence uint32) (uint64, syscall.Errno) {
	var found int64
	err := h.use(func(fd int) (err error) {
		found, err = unix.Seek(fd, int64(offset), int(whence))
		return err
	})
	return uint64(found), errnoOf(err)
}

// Release implements fs.FileReleaser.
func (h *openFile) Release(context.Context) syscall.Errno {
	h.node.project.locks.releaseFile(h)
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, file := range []*os.File{h.file, h.copy, h.lockable} {
		file.Close() // Flush has reported any error
	}
	return 0
}
