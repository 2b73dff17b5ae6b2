package steps

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// input is the way of srun's input into a task. Each piece is first put into a pipe beside the task's own, which
// the shepherd holds, too, and the kernel moves it from there. A file in memory says how much has come before and with
// the piece. So a daemon that is started after this one was killed knows to the byte what the task has been given.
type input struct {
	task   *task
	pipe   *os.File // the task's, to write
	reader *os.File // keeps that open until the task has it
	beside *os.File // the other one, for both
	rest   int      // bytes in that
	fed    uint64   // bytes that the task has
	marks  *os.File // nil until there is input
}

// Places in the file of marks. While a piece is under way the second number is the higher one.
const (
	markBefore = 0
	markWith   = 8
)

// Names beside the task's pipe.
const (
	besideSuffix = ".next"
	marksSuffix  = ".at"
)

// openInput makes the pipes for a task's input.
func (t *task) openInput() (*input, error) {
	in := &input{task: t}
	name := t.pipe("in")
	if err := errors.Join(t.fifo(name), t.fifo(name+besideSuffix)); err != nil {
		return in, err
	}
	var err error
	// A reader first: opening for writing fails while there is none.
	if in.reader, err = os.OpenFile(name, os.O_RDONLY|unix.O_NONBLOCK, 0); err != nil {
		return in, err
	}
	if in.pipe, err = os.OpenFile(name, os.O_WRONLY|unix.O_NONBLOCK, 0); err != nil {
		return in, err
	}
	if in.beside, err = os.OpenFile(name+besideSuffix, os.O_RDWR|unix.O_NONBLOCK, 0); err != nil {
		return in, err
	}
	if !t.step.again {
		return in, nil
	}
	return in, in.resume()
}

// resume works out what the task has of what the daemon before has given it, and how much of a piece is still to
// come: that is in the pipe beside.
func (in *input) resume() error {
	err := in.openMarks(0)
	if errors.Is(err, os.ErrNotExist) {
		return nil // there was no input yet
	}
	if err != nil {
		return err
	}
	var marks [16]byte
	in.marks.ReadAt(marks[:], 0) // what is missing is 0
	before := binary.LittleEndian.Uint64(marks[markBefore:])
	with := binary.LittleEndian.Uint64(marks[markWith:])
	err = in.hold(func(fd int) (err error) {
		in.rest, err = unix.IoctlGetInt(fd, unix.TIOCINQ)
		return err
	})
	if err != nil {
		return fmt.Errorf("rest of a task's input: %w", err)
	}
	if with <= before { // no piece was under way, or one whose mark was still to come
		with = before + uint64(in.rest)
	}
	in.fed = with - uint64(in.rest)
	return errors.Join(in.mark(markWith, with), in.mark(markBefore, in.fed))
}

func (in *input) openMarks(flag int) error {
	var err error
	in.marks, err = os.OpenFile(in.task.pipe("in")+marksSuffix, os.O_RDWR|flag, 0o600)
	return err
}

func (in *input) mark(at int64, n uint64) error {
	_, err := in.marks.WriteAt(binary.LittleEndian.AppendUint64(nil, n), at)
	return err
}

// begin is called before the first piece. The task's pipe is to take more of them than usual: each has places
// of its own there, however short it is.
func (in *input) begin() error {
	if in.marks != nil {
		return nil
	}
	const room = 1 << 20
	if c, err := in.pipe.SyscallConn(); err == nil {
		c.Control(func(fd uintptr) { unix.FcntlInt(fd, unix.F_SETPIPE_SZ, room) }) // with less it works, too
	}
	return in.openMarks(os.O_CREATE)
}

// give gives the task data, of which from bytes came before, but what it has of that.
func (in *input) give(data []byte, from uint64) error {
	if err := in.finish(); err != nil {
		return err
	}
	data = data[min(uint64(len(data)), in.fed-min(in.fed, from)):]
	for len(data) > 0 {
		piece := data[:min(len(data), pieceBytes)]
		// The pipe beside is empty, so it takes at least a part at once.
		err := in.hold(func(fd int) (err error) {
			in.rest, err = unix.Write(fd, piece)
			return err
		})
		if err != nil {
			in.rest = 0
			return err
		}
		data = data[in.rest:]
		if err := errors.Join(in.mark(markWith, in.fed+uint64(in.rest)), in.finish()); err != nil {
			return err
		}
	}
	return nil
}

// finish moves what is in the pipe beside to the task.
func (in *input) finish() error {
	if in.rest == 0 {
		return nil
	}
	to, err := in.pipe.SyscallConn()
	if err != nil {
		return err
	}
	for in.rest > 0 {
		var failed error
		err := to.Write(func(fd uintptr) bool {
			failed = in.hold(func(beside int) error {
				n, err := unix.Splice(beside, nil, int(fd), nil, in.rest, unix.SPLICE_F_NONBLOCK)
				in.rest -= int(max(n, 0))
				in.fed += uint64(max(n, 0))
				return err
			})
			return failed != unix.EAGAIN
		})
		if err == nil && failed != unix.EINTR {
			err = failed
		}
		if err != nil {
			return err
		}
	}
	return in.mark(markBefore, in.fed)
}

// hold calls f with the descriptor of the pipe beside.
func (in *input) hold(f func(fd int) error) error {
	c, err := in.beside.SyscallConn()
	if err != nil {
		return err
	}
	var failed error
	if err := c.Control(func(fd uintptr) { failed = f(int(fd)) }); err != nil {
		return err
	}
	return failed
}

// begun leaves the task the only reader of its input.
func (in *input) begun() {
	if in.reader != nil {
		in.reader.Close()
		in.reader = nil
	}
}

func (in *input) close() {
	for _, f := range []*os.File{in.pipe, in.reader, in.beside, in.marks} {
		if f != nil {
			f.Close()
		}
	}
}
