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

// output is one stream of what a task writes. The kernel moves it from the task's pipe into
// a file in memory (splice(2)), from which it is sent and which keeps it until srun has it. So nothing
// is in the memory of this daemon only, and one that is started after it was killed goes on from the file.
type output struct {
	task  *task
	error bool
	name  string   // of the pipe
	pipe  *os.File // our end of it

	// direct: what is written goes through this daemon's memory, since there is no room for the file.
	direct bool
	end    uint64 // bytes that the task has written

	midLine bool // the last byte sent was not a newline
	overdue bool // the deadline of expire has been renewed
	tail    int  // bytes read since then

	mu   sync.Mutex // for what follows
	kept int        // descriptor of the file; -1: none yet
	cut  uint64     // bytes that are not in it any more
}

// cutBytes is how much srun has of a file before that is cut off.
const cutBytes = 64 << 10

// Names of the file beside the pipe.
const (
	keptSuffix   = ".kept"
	directSuffix = ".direct" // it had to be given up: what it says of the stream's length is wrong
)

// openOutput makes a pipe for the task to write to.
func (t *task) openOutput(kind string) (*output, error) {
	o := &output{task: t, error: kind == "err", name: t.pipe(kind), kept: -1}
	err := t.fifo(o.name)
	if err == nil {
		o.pipe, err = os.OpenFile(o.name, os.O_RDONLY|unix.O_NONBLOCK, 0)
	}
	if err == nil && t.step.again {
		err = o.resume()
	}
	return o, err
}

// resume finds what the daemon before has left.
func (o *output) resume() error {
	if _, err := os.Lstat(o.name + directSuffix); err == nil {
		o.direct = true
		return nil
	}
	fd, err := unix.Open(o.name+keptSuffix, unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err == unix.ENOENT {
		return nil // the task had written nothing
	}
	if err != nil {
		return fmt.Errorf("output that is kept: %w", err)
	}
	end, err := unix.Seek(fd, 0, io.SeekEnd)
	if err != nil {
		unix.Close(fd)
		return fmt.Errorf("output that is kept: %w", err)
	}
	o.kept, o.end, o.cut = fd, uint64(end), uint64(end)
	const seekData = 3 // SEEK_DATA: what was cut off is a hole
	if first, err := unix.Seek(fd, 0, seekData); err == nil {
		o.cut = uint64(first)
	}
	return nil
}

// relay sends what the task writes. Sending waits for srun, so a task that writes more than is
// taken has to wait in its turn.
func (o *output) relay() {
	var err error
	if !o.direct && o.kept < 0 {
		err = o.begin()
	}
	var buf []byte
	if err == nil {
		buf = make([]byte, pieceBytes)
		err = o.sendKept(buf)
	}
	for n := 0; err == nil; {
		o.task.step.line.awaitRoom()
		n, err = o.read(buf)
		o.send(buf[:n], o.end)
		if o.overdue {
			o.tail += n
		}
		if errors.Is(err, os.ErrDeadlineExceeded) {
			err = o.extend()
		}
	}
	if o.midLine {
		o.task.step.send(&api.StepEvent{Output: &api.Output{Task: o.task.rank, Error: o.error, EOF: true}})
	}
	if !errors.Is(err, io.EOF) && !errors.Is(err, os.ErrClosed) {
		o.task.step.runner.cfg.Log.Warn("output of a task", "job", o.task.key.Job, "task", o.task.key.String(), "err", err)
	}
}

// expire limits the wait for the end of the stream once the task has ended: a process that it left
// behind may hold the pipe open.
func (o *output) expire() {
	if o != nil && o.pipe != nil {
		o.pipe.SetReadDeadline(time.Now().Add(tailWait))
	}
}

// tailBytes is more than a pipe and a terminal can hold. What follows it was not written by a task
// that has ended.
const tailBytes = 2 << 20

// extend renews the deadline if the pipe still has data, since the time was then spent waiting for
// srun. Otherwise it returns io.EOF.
func (o *output) extend() error {
	conn, err := o.pipe.SyscallConn()
	if err != nil {
		return err
	}
	pending := 0 // also for a pipe that has been closed
	conn.Control(func(fd uintptr) { pending, _ = unix.IoctlGetInt(int(fd), unix.TIOCINQ) })
	if pending == 0 || o.tail > tailBytes {
		return io.EOF
	}
	o.overdue = true
	o.expire()
	return nil
}

// send gives a piece to srun, which ends so many bytes after the beginning of the stream.
func (o *output) send(piece []byte, end uint64) {
	if len(piece) == 0 {
		return
	}
	if o.direct {
		end = 0
	}
	o.midLine = piece[len(piece)-1] != '\n'
	o.task.step.sendOf(o, &api.StepEvent{Output: &api.Output{Task: o.task.rank, Error: o.error, Data: piece, End: end}})
}

// sendKept sends what the daemon before has left. srun knows what it has of that.
func (o *output) sendKept(buf []byte) error {
	for at := o.cut; at < o.end; {
		o.task.step.line.awaitRoom()
		n, err := unix.Pread(o.kept, buf[:min(uint64(len(buf)), o.end-at)], int64(at))
		if err != nil || n == 0 {
			return fmt.Errorf("read output that is kept: %w", errors.Join(err, io.ErrUnexpectedEOF))
		}
		at += uint64(n)
		o.send(buf[:n], at)
	}
	return nil
}

// read reads a piece of what the task writes, which then is in the file.
func (o *output) read(buf []byte) (int, error) {
	if o.direct {
		return o.pipe.Read(buf)
	}
	n, err := o.move(len(buf))
	if err == unix.ENOSPC || err == unix.EINVAL || err == unix.EFBIG {
		return 0, o.giveUp(err)
	}
	if err != nil {
		return 0, err
	}
	if n == 0 {
		return 0, io.EOF
	}
	o.end += uint64(n)
	if got, err := unix.Pread(o.kept, buf[:n], int64(o.end)-int64(n)); err != nil || got != n {
		return 0, fmt.Errorf("read output that is kept: %w", errors.Join(err, io.ErrUnexpectedEOF))
	}
	return n, nil
}

// begin waits until the task writes something, as most short steps never do, and makes the file.
func (o *output) begin() error {
	ready := []unix.PollFd{{Events: unix.POLLIN}}
	err := o.wait(func(fd int) error {
		ready[0].Fd = int32(fd)
		if n, err := unix.Poll(ready, 0); n == 0 && err == nil {
			return unix.EAGAIN
		} else {
			return err
		}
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
	fd, err := unix.Open(o.name+keptSuffix, unix.O_RDWR|unix.O_CREAT|unix.O_EXCL|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return o.giveUp(err)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.kept = fd
	return nil
}

// move has the kernel move what is in the pipe to the end of the file.
func (o *output) move(most int) (n int, err error) {
	err = o.wait(func(fd int) error {
		at := int64(o.end)
		moved, err := unix.Splice(fd, nil, o.kept, &at, most, unix.SPLICE_F_NONBLOCK)
		n = int(moved)
		return err
	})
	return n, err
}

// wait calls try, now and whenever there is something new of the pipe, until it does not say EAGAIN.
func (o *output) wait(try func(fd int) error) error {
	conn, err := o.pipe.SyscallConn()
	if err != nil {
		return err
	}
	var failed error
	err = conn.Read(func(fd uintptr) bool {
		for failed = unix.EINTR; failed == unix.EINTR; {
			failed = try(int(fd))
		}
		return failed != unix.EAGAIN
	})
	if err != nil {
		return err
	}
	return failed
}

// giveUp does without the file from now on: there is no room for it. The next daemon hears of that.
func (o *output) giveUp(why error) error {
	o.task.step.runner.cfg.Log.Warn("output of a task is lost if this daemon is killed", "task", o.task.key.String(), "err", why)
	o.direct = true
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.kept < 0 {
		return nil
	}
	unix.Ftruncate(o.kept, 0)
	unix.Close(o.kept)
	o.kept = -1
	return os.Rename(o.name+keptSuffix, o.name+directSuffix)
}

// confirmed cuts off what srun has.
func (o *output) confirmed(end uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	const page = 4096 // a file system frees whole ones
	end -= end % page
	if o.kept < 0 || end < o.cut+cutBytes {
		return
	}
	const punch = 2 | 1 // FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE
	if unix.Fallocate(o.kept, punch, int64(o.cut), int64(end-o.cut)) == nil {
		o.cut = end
	}
}

// stop closes the pipe.
func (o *output) stop() {
	if o != nil && o.pipe != nil {
		o.pipe.Close()
	}
}

// forget closes the file, too, when nothing is read any more.
func (o *output) forget() {
	if o == nil {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.kept >= 0 {
		unix.Close(o.kept)
		o.kept = -1
	}
}
