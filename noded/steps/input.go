package steps

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// input delivers srun's stdin to one task in a way that survives a crash of noded. Each chunk is
// first written to a staging pipe, which the shepherd also holds open, and then spliced into the
// task's pipe. An in-memory offsets file records the stream position before and after the chunk,
// so a restarted noded knows exactly which bytes the task has received.
type input struct {
	task       *task
	pipe       *os.File // write end of the task's pipe
	reader     *os.File // keeps the pipe open until the task has opened it
	staging    *os.File // staging pipe, open for reading and writing
	staged     int      // bytes in the staging pipe
	delivered  uint64   // bytes delivered to the task
	offsets    *os.File // offsets file; nil until there is input
	unrecorded bool     // the offsets file could not be written
}

// Positions of the two values in the offsets file. While a chunk is in flight, the second is
// larger.
const (
	posChunkStart = 0
	posChunkEnd   = 8
)

// Suffixes of the files next to the task's pipe.
const (
	stagingSuffix = ".next"
	offsetsSuffix = ".at"
)

// openInput creates the pipes for a task's input.
func (t *task) openInput() (*input, error) {
	in := &input{task: t}
	name := t.pipePath("in")
	if err := errors.Join(t.createFIFO(name), t.createFIFO(name+stagingSuffix)); err != nil {
		return in, err
	}
	var err error
	// Open a reader first: a non-blocking open for writing fails without one.
	in.reader, err = os.OpenFile(name, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return in, err
	}
	in.pipe, err = os.OpenFile(name, os.O_WRONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return in, err
	}
	in.staging, err = os.OpenFile(name+stagingSuffix, os.O_RDWR|unix.O_NONBLOCK, 0)
	if err != nil {
		return in, err
	}
	if !t.step.resumed {
		return in, nil
	}
	return in, in.resume()
}

// resume recovers, after a restart of noded, how much input the task has received and how much is
// still in the staging pipe.
func (in *input) resume() error {
	err := in.openOffsets(0)
	if errors.Is(err, os.ErrNotExist) {
		return nil // no input has been sent yet
	}
	if err != nil {
		return err
	}
	var buf [16]byte
	in.offsets.ReadAt(buf[:], 0) // missing bytes read as 0
	start := binary.LittleEndian.Uint64(buf[posChunkStart:])
	end := binary.LittleEndian.Uint64(buf[posChunkEnd:])
	err = in.withStagingFD(func(fd int) (err error) {
		in.staged, err = unix.IoctlGetInt(fd, unix.TIOCINQ)
		return err
	})
	if err != nil {
		return fmt.Errorf("get size of staged input: %w", err)
	}
	if end <= start { // no chunk was in flight, or its end was not recorded yet
		end = start + uint64(in.staged)
	}
	in.delivered = end - uint64(in.staged)
	return errors.Join(in.writeOffset(posChunkEnd, end), in.writeOffset(posChunkStart, in.delivered))
}

func (in *input) openOffsets(flag int) error {
	var err error
	in.offsets, err = os.OpenFile(in.task.pipePath("in")+offsetsSuffix, os.O_RDWR|flag, 0o600)
	return err
}

// writeOffset records a position in the offsets file. A full file system is only logged, so that
// the task still gets its input.
func (in *input) writeOffset(at int64, n uint64) error {
	if in.unrecorded {
		return nil
	}
	_, err := in.offsets.WriteAt(binary.LittleEndian.AppendUint64(nil, n), at)
	if errors.Is(err, unix.ENOSPC) {
		in.task.step.runner.cfg.Log.Warn("cannot record the position of task input; it may be repeated if noded crashes", "task", in.task.key.String(), "err", err)
		in.unrecorded = true
		return nil
	}
	return err
}

// init creates the offsets file before the first chunk. It also enlarges the task's pipe, because
// every spliced chunk occupies its own pipe buffer, however short it is, and the staging pipe to a whole block.
func (in *input) init() error {
	if in.offsets != nil {
		return nil
	}
	growPipe(in.pipe, 1<<20)
	growPipe(in.staging, inputBlockBytes)
	return in.openOffsets(os.O_CREATE)
}

// deliver gives the task data, which starts at stream offset from, skipping any part it already
// has.
func (in *input) deliver(data []byte, from uint64) error {
	if err := in.flushStaged(); err != nil {
		return err
	}
	data = data[min(uint64(len(data)), in.delivered-min(in.delivered, from)):]
	for len(data) > 0 {
		chunk := data[:min(len(data), inputBlockBytes)]
		// The staging pipe is empty, so the write accepts at least part of the chunk.
		err := in.withStagingFD(func(fd int) (err error) {
			in.staged, err = unix.Write(fd, chunk)
			return err
		})
		if err != nil {
			in.staged = 0
			return err
		}
		data = data[in.staged:]
		if err := errors.Join(in.writeOffset(posChunkEnd, in.delivered+uint64(in.staged)), in.flushStaged()); err != nil {
			return err
		}
	}
	return nil
}

// flushStaged splices the contents of the staging pipe into the task's pipe.
func (in *input) flushStaged() error {
	if in.staged == 0 {
		return nil
	}
	to, err := in.pipe.SyscallConn()
	if err != nil {
		return err
	}
	for in.staged > 0 {
		var opErr error
		err := to.Write(func(fd uintptr) bool {
			opErr = in.withStagingFD(func(staging int) error {
				n, err := unix.Splice(staging, nil, int(fd), nil, in.staged, unix.SPLICE_F_NONBLOCK)
				in.staged -= int(max(n, 0))
				in.delivered += uint64(max(n, 0))
				return err
			})
			return opErr != unix.EAGAIN
		})
		if err == nil && opErr != unix.EINTR {
			err = opErr
		}
		if err != nil {
			return err
		}
	}
	return in.writeOffset(posChunkStart, in.delivered)
}

// withStagingFD calls f with the descriptor of the staging pipe.
func (in *input) withStagingFD(f func(fd int) error) error {
	c, err := in.staging.SyscallConn()
	if err != nil {
		return err
	}
	var opErr error
	if err := c.Control(func(fd uintptr) { opErr = f(int(fd)) }); err != nil {
		return err
	}
	return opErr
}

// closeReader closes our read end, leaving the task as the only reader of its input.
func (in *input) closeReader() {
	if in.reader != nil {
		in.reader.Close()
		in.reader = nil
	}
}

func (in *input) close() {
	for _, f := range []*os.File{in.pipe, in.reader, in.staging, in.offsets} {
		if f != nil {
			f.Close()
		}
	}
}
