package steps

import (
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"muster/api"
)

// output relays a task's stdout or stderr to srun in a way that survives a crash of noded. Data is
// spliced (splice(2)) from the task's pipe into a spool file and stays there until srun
// acknowledges it. Nothing exists only in noded's memory, so a restarted noded can resume from the
// file.
type output struct {
	task     *task
	isStderr bool
	path     string   // path of the pipe
	pipe     *os.File // read end of the pipe

	// direct is set if the spool file could not be used, so that data passes only through noded's
	// memory.
	direct bool
	end    uint64 // total bytes that the task has written

	midLine bool // the last byte sent was not a newline
	overdue bool // the deadline set by expire has been extended
	tail    int  // bytes read since the first extension

	mu      sync.Mutex // guards the fields below
	spoolFD int        // descriptor of the spool file; -1 if not created yet
	trimmed uint64     // offset up to which the spool file has been freed
}

// Output is sent in chunks of up to minChunkBytes, until a task fills one. Every chunk wakes the agent and srun, so
// such a task then gets larger ones. A chunk is never held back to fill it.
const (
	minChunkBytes = 32 << 10
	maxChunkBytes = 256 << 10
)

// bulkChunkBytes returns the size of the larger chunks. It is a task's share of the node's buffer, because each
// stream can exceed that buffer by one chunk.
func (st *step) bulkChunkBytes() int {
	return min(max(maxUnackedBytes/len(st.tasks), minChunkBytes), maxChunkBytes)
}

// minTrimBytes is how much acknowledged data accumulates before it is freed from the spool file.
const minTrimBytes = 64 << 10

// Suffixes of the spool file, which is next to the pipe.
const (
	spoolSuffix  = ".kept"
	directSuffix = ".direct" // spooling was abandoned, so the file's size is not the stream offset
)

// openOutput creates a pipe for the task to write to. kind is "out" or "err".
func (t *task) openOutput(kind string) (*output, error) {
	o := &output{task: t, isStderr: kind == "err", path: t.pipePath(kind), spoolFD: -1}
	err := t.createFIFO(o.path)
	if err == nil {
		o.pipe, err = os.OpenFile(o.path, os.O_RDONLY|unix.O_NONBLOCK, 0)
	}
	if err == nil && t.step.resumed {
		err = o.resume()
	}
	return o, err
}

// resume reopens the spool file left by a previous noded process.
func (o *output) resume() error {
	if _, err := os.Lstat(o.path + directSuffix); err == nil {
		o.direct = true
		return nil
	}
	fd, err := unix.Open(o.path+spoolSuffix, unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err == unix.ENOENT {
		return nil // the task has written nothing yet
	}
	if err != nil {
		return fmt.Errorf("open output spool file: %w", err)
	}
	end, err := unix.Seek(fd, 0, io.SeekEnd)
	if err != nil {
		unix.Close(fd)
		return fmt.Errorf("seek output spool file: %w", err)
	}
	o.spoolFD = fd
	o.end = uint64(end)
	o.trimmed = uint64(end)
	const seekData = 3 // SEEK_DATA: the freed prefix is a hole
	if first, err := unix.Seek(fd, 0, seekData); err == nil {
		o.trimmed = uint64(first)
	}
	return nil
}

// relay sends the task's output until the stream ends. Sending waits for srun, which applies
// backpressure to the task.
func (o *output) relay() {
	var err error
	if !o.direct && o.spoolFD < 0 {
		err = o.createSpool()
	}
	var buf []byte
	if err == nil {
		buf = make([]byte, minChunkBytes)
		err = o.resendSpooled(buf)
	}
	for n := 0; err == nil; {
		o.task.step.events.waitForSpace()
		n, err = o.read(buf)
		if watcher := o.task.step.job.Hooks.Output; watcher != nil && n > 0 && o.task.step.isWorkload() {
			watcher.RecordOutput(buf[:n])
		}
		o.send(buf[:n], o.end)
		if size := o.task.step.bulkChunkBytes(); n == len(buf) && n < size {
			buf = make([]byte, size)
			growPipe(o.pipe, 2*size)
		}
		if o.overdue {
			o.tail += n
		}
		if errors.Is(err, os.ErrDeadlineExceeded) {
			err = o.extend()
		}
	}
	if o.midLine {
		o.task.step.send(&api.StepEvent{Output: &api.Output{Task: o.task.rank, Stderr: o.isStderr, EOF: true}})
	}
	if !errors.Is(err, io.EOF) && !errors.Is(err, os.ErrClosed) {
		o.task.step.runner.cfg.Log.Warn("failed to relay task output", "job", o.task.key.Job, "task", o.task.key.String(), "err", err)
	}
}

// expire sets a deadline for the end of the stream after the task has exited, since a leftover
// process may hold the pipe open.
func (o *output) expire() {
	if o != nil && o.pipe != nil {
		o.pipe.SetReadDeadline(time.Now().Add(drainTimeout))
	}
}

// maxTailBytes exceeds what a pipe and a terminal can buffer, so anything beyond it was not
// written by the exited task.
const maxTailBytes = 2 << 20

// extend renews the deadline if the pipe still has data, since the time was then spent waiting for
// srun. Otherwise it returns io.EOF.
func (o *output) extend() error {
	conn, err := o.pipe.SyscallConn()
	if err != nil {
		return err
	}
	pending := 0 // stays 0 if the pipe has been closed
	conn.Control(func(fd uintptr) { pending, _ = unix.IoctlGetInt(int(fd), unix.TIOCINQ) })
	if pending == 0 || o.tail > maxTailBytes {
		return io.EOF
	}
	o.overdue = true
	o.expire()
	return nil
}

// send sends a chunk to srun. end is the stream offset after the chunk.
func (o *output) send(chunk []byte, end uint64) {
	if len(chunk) == 0 {
		return
	}
	if o.direct {
		end = 0
	}
	o.midLine = chunk[len(chunk)-1] != '\n'
	o.task.step.sendOutput(o, &api.StepEvent{Output: &api.Output{Task: o.task.rank, Stderr: o.isStderr, Data: chunk, End: end}})
}

// resendSpooled sends the data left in the spool file by a previous noded process. srun drops what
// it already has.
func (o *output) resendSpooled(buf []byte) error {
	for at := o.trimmed; at < o.end; {
		o.task.step.events.waitForSpace()
		n, err := unix.Pread(o.spoolFD, buf[:min(uint64(len(buf)), o.end-at)], int64(at))
		if err != nil || n == 0 {
			return fmt.Errorf("read output spool file: %w", errors.Join(err, io.ErrUnexpectedEOF))
		}
		at += uint64(n)
		o.send(buf[:n], at)
	}
	return nil
}

// read moves a chunk of the task's output into the spool file and copies it to buf.
func (o *output) read(buf []byte) (int, error) {
	if o.direct {
		return o.pipe.Read(buf)
	}
	n, err := o.splice(len(buf))
	if err == unix.ENOSPC || err == unix.EINVAL || err == unix.EFBIG {
		return 0, o.abandonSpool(err)
	}
	if err != nil {
		return 0, err
	}
	if n == 0 {
		return 0, io.EOF
	}
	o.end += uint64(n)
	if nread, err := unix.Pread(o.spoolFD, buf[:n], int64(o.end)-int64(n)); err != nil || nread != n {
		return 0, fmt.Errorf("read output spool file: %w", errors.Join(err, io.ErrUnexpectedEOF))
	}
	return n, nil
}

// createSpool waits for the task's first output, which most short steps never produce, and then
// creates the spool file.
func (o *output) createSpool() error {
	ready := []unix.PollFd{{Events: unix.POLLIN}}
	err := o.retryWhenReadable(func(fd int) error {
		ready[0].Fd = int32(fd)
		n, err := unix.Poll(ready, 0)
		if n == 0 && err == nil {
			return unix.EAGAIN
		}
		return err
	})
	if errors.Is(err, os.ErrDeadlineExceeded) {
		ready[0].Revents = unix.POLLIN
		err = o.extend()
	}
	if err != nil {
		return err
	}
	if ready[0].Revents&unix.POLLIN == 0 {
		return io.EOF
	}
	fd, err := unix.Open(o.path+spoolSuffix, unix.O_RDWR|unix.O_CREAT|unix.O_EXCL|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return o.abandonSpool(err)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.spoolFD = fd
	return nil
}

// splice moves up to limit bytes from the pipe to the end of the spool file.
func (o *output) splice(limit int) (n int, err error) {
	err = o.retryWhenReadable(func(fd int) error {
		at := int64(o.end)
		moved, err := unix.Splice(fd, nil, o.spoolFD, &at, limit, unix.SPLICE_F_NONBLOCK)
		n = int(moved)
		return err
	})
	return n, err
}

// retryWhenReadable calls try, and again whenever the pipe becomes readable, until it returns
// something other than EAGAIN.
func (o *output) retryWhenReadable(try func(fd int) error) error {
	conn, err := o.pipe.SyscallConn()
	if err != nil {
		return err
	}
	var opErr error
	err = conn.Read(func(fd uintptr) bool {
		for opErr = unix.EINTR; opErr == unix.EINTR; {
			opErr = try(int(fd))
		}
		return opErr != unix.EAGAIN
	})
	if err != nil {
		return err
	}
	return opErr
}

// abandonSpool switches to direct mode, typically because the file system is full, and renames the
// spool file to tell the next noded process.
func (o *output) abandonSpool(cause error) error {
	o.task.step.runner.cfg.Log.Warn("cannot spool task output; it will be lost if noded crashes", "task", o.task.key.String(), "err", cause)
	o.direct = true
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.spoolFD < 0 {
		return nil
	}
	unix.Ftruncate(o.spoolFD, 0)
	unix.Close(o.spoolFD)
	o.spoolFD = -1
	return os.Rename(o.path+spoolSuffix, o.path+directSuffix)
}

// ack frees the part of the spool file before offset end, which srun has acknowledged, except for the tail that
// would be examined if the task failed.
func (o *output) ack(end uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	end -= min(end, uint64(o.task.step.tailBytes()))
	const page = 4096 // file systems free whole pages only
	end -= end % page
	if o.spoolFD < 0 || end < o.trimmed+minTrimBytes {
		return
	}
	const punch = 2 | 1 // FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE
	if unix.Fallocate(o.spoolFD, punch, int64(o.trimmed), int64(end-o.trimmed)) == nil {
		o.trimmed = end
	}
}

// closePipe closes the pipe. o may be nil.
func (o *output) closePipe() {
	if o != nil && o.pipe != nil {
		o.pipe.Close()
	}
}

// closeSpool closes the spool file after the last read. o may be nil.
func (o *output) closeSpool() {
	if o == nil {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.spoolFD >= 0 {
		unix.Close(o.spoolFD)
		o.spoolFD = -1
	}
}
