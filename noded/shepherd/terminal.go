package shepherd

import (
	"errors"
	"fmt"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// terminal is the pseudo terminal of a task. What is typed and what is shown go through
// the task's two pipes, so that it notices nothing while the node's daemon is away.
type terminal struct {
	master  *os.File
	in, out *os.File // the pipes; in is nil if the terminal is for output only
}

// newTerminal makes a terminal of the thread's identity and opens its slave side so many times.
func newTerminal(count int) (t *terminal, slaves []int, err error) {
	master, err := unix.Open("/dev/ptmx", unix.O_RDWR|unix.O_NOCTTY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, nil, fmt.Errorf("terminal: %w", err)
	}
	t = &terminal{master: os.NewFile(uintptr(master), "/dev/ptmx")}
	number, err := unix.IoctlGetInt(master, unix.TIOCGPTN)
	if err == nil {
		err = unix.IoctlSetPointerInt(master, unix.TIOCSPTLCK, 0)
	}
	for err == nil && len(slaves) < count {
		var fd int
		if fd, err = unix.Open("/dev/pts/"+strconv.Itoa(number), unix.O_RDWR|unix.O_NOCTTY|unix.O_CLOEXEC, 0); err == nil {
			slaves = append(slaves, fd)
		}
	}
	if err != nil {
		return nil, nil, t.discard(slaves, err)
	}
	return t, slaves, nil
}

// discard closes a terminal that could not be set up, and returns the error for that.
func (t *terminal) discard(slaves []int, cause error) error {
	for _, fd := range slaves {
		unix.Close(fd)
	}
	t.master.Close()
	return fmt.Errorf("terminal: %w", cause)
}

// openTerminal makes a terminal between the pipes of f, and puts it in their place.
func openTerminal(f *streams, rows, columns uint16) (*terminal, error) {
	t, slaves, err := newTerminal(3)
	if err != nil {
		return nil, err
	}
	// The runtime waits for the pipes.
	if err := errors.Join(unix.SetNonblock(f.in, true), unix.SetNonblock(f.out, true)); err != nil {
		return nil, t.discard(slaves, err)
	}
	t.resize(rows, columns)
	t.in = os.NewFile(uintptr(f.in), "typed")
	t.out = os.NewFile(uintptr(f.out), "shown")
	unix.Close(f.err)
	f.in = slaves[0]
	f.out = slaves[1]
	f.err = slaves[2]
	go pass(t.master, t.in)
	go t.relayOutput()
	return t, nil
}

// openOutputTerminal does so for standard output alone. This terminal changes no byte.
func openOutputTerminal(f *streams) (*terminal, error) {
	t, slaves, err := newTerminal(1)
	if err != nil {
		return nil, err
	}
	modes, err := unix.IoctlGetTermios(slaves[0], unix.TCGETS)
	if err == nil {
		modes.Oflag &^= unix.OPOST
		err = unix.IoctlSetTermios(slaves[0], unix.TCSETS, modes)
	}
	if err == nil {
		err = unix.SetNonblock(f.out, true)
	}
	if err != nil {
		return nil, t.discard(slaves, err)
	}
	t.out = os.NewFile(uintptr(f.out), "shown")
	f.out = slaves[0]
	go t.relayOutput()
	return t, nil
}

// relayOutput passes on what is shown until the last process has let go of the terminal.
func (t *terminal) relayOutput() {
	pass(t.out, t.master)
	t.close()
}

// pass copies until either side is closed.
func pass(to, from *os.File) {
	buf := make([]byte, 32<<10)
	for {
		n, err := from.Read(buf)
		if n > 0 {
			if _, err := to.Write(buf[:n]); err != nil {
				return
			}
		}
		if err != nil {
			return
		}
	}
}

// resize tells the terminal its size.
func (t *terminal) resize(rows, columns uint16) {
	if t == nil {
		return
	}
	if c, err := t.master.SyscallConn(); err == nil {
		c.Control(func(fd uintptr) {
			unix.IoctlSetWinsize(int(fd), unix.TIOCSWINSZ, &unix.Winsize{Row: rows, Col: columns})
		})
	}
}

// close ends the terminal also for processes that still have it.
func (t *terminal) close() {
	if t != nil {
		t.master.Close()
		t.in.Close()
		t.out.Close()
	}
}
