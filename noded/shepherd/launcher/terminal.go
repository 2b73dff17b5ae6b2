package launcher

import (
	"errors"
	"fmt"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// terminal is a task's pseudoterminal. Input and output are relayed through the task's two pipes,
// so the task is unaffected while noded is down.
type terminal struct {
	master  *os.File
	in, out *os.File // the task's pipes; in is nil for an output-only terminal
}

// newTerminal allocates a pseudoterminal with the thread's identity and opens its slave side count
// times.
func newTerminal(count int) (t *terminal, slaves []int, err error) {
	master, err := unix.Open("/dev/ptmx", unix.O_RDWR|unix.O_NOCTTY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, nil, fmt.Errorf("open terminal: %w", err)
	}
	t = &terminal{master: os.NewFile(uintptr(master), "/dev/ptmx")}
	number, err := unix.IoctlGetInt(master, unix.TIOCGPTN)
	if err == nil {
		err = unix.IoctlSetPointerInt(master, unix.TIOCSPTLCK, 0)
	}
	for err == nil && len(slaves) < count {
		var fd int
		fd, err = unix.Open("/dev/pts/"+strconv.Itoa(number), unix.O_RDWR|unix.O_NOCTTY|unix.O_CLOEXEC, 0)
		if err == nil {
			slaves = append(slaves, fd)
		}
	}
	if err != nil {
		return nil, nil, t.discard(slaves, err)
	}
	return t, slaves, nil
}

// discard closes a terminal whose setup failed and returns the wrapped cause.
func (t *terminal) discard(slaves []int, cause error) error {
	for _, fd := range slaves {
		unix.Close(fd)
	}
	t.master.Close()
	return fmt.Errorf("set up terminal: %w", cause)
}

// openTerminal allocates a terminal that relays to and from the pipes in f, and replaces them in f
// with its slave side.
func openTerminal(f *streams, rows, columns uint16) (*terminal, error) {
	t, slaves, err := newTerminal(3)
	if err != nil {
		return nil, err
	}
	// Non-blocking mode lets the runtime poller wait for the pipes.
	if err := errors.Join(unix.SetNonblock(f.in, true), unix.SetNonblock(f.out, true)); err != nil {
		return nil, t.discard(slaves, err)
	}
	t.resize(rows, columns)
	t.in = os.NewFile(uintptr(f.in), "terminal input")
	t.out = os.NewFile(uintptr(f.out), "terminal output")
	unix.Close(f.err)
	f.in = slaves[0]
	f.out = slaves[1]
	f.err = slaves[2]
	go relay(t.master, t.in)
	go t.relayOutput()
	return t, nil
}

// openOutputTerminal is like openTerminal for stdout only. Output processing is disabled, so bytes
// pass unchanged.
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
	t.out = os.NewFile(uintptr(f.out), "terminal output")
	f.out = slaves[0]
	go t.relayOutput()
	return t, nil
}

// relayOutput copies the terminal's output to the pipe until the last process has closed the
// terminal.
func (t *terminal) relayOutput() {
	relay(t.out, t.master)
	t.close()
}

// relay copies data until either file is closed.
func relay(to, from *os.File) {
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

// resize sets the terminal's size. t may be nil.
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

// close closes the terminal, even for processes that still have it open. t may be nil.
func (t *terminal) close() {
	if t != nil {
		t.master.Close()
		t.in.Close()
		t.out.Close()
	}
}
