package sshcommand

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"time"

	"github.com/creack/pty"
	"golang.org/x/sys/unix"
)

// drainTimeout is how long a terminal whose command has exited may stay silent before its session ends. Background
// processes can keep the terminal open.
const drainTimeout = 100 * time.Millisecond

// maxDrainBytes is the most that a terminal or a pipe buffers.
const maxDrainBytes = 1 << 20

// WindowSize is the size of a terminal in a request.
type WindowSize struct {
	Columns, Rows, Width, Height uint32
}

// OpenTerminal gives the command a terminal, and returns its name. It must precede Start.
func (c *Command) OpenTerminal(size WindowSize) (string, error) {
	if c.terminal != nil {
		return "", errors.New("the session already has a terminal")
	}
	master, tty, err := pty.Open()
	if err != nil {
		return "", err
	}
	defer master.Close()
	// Only a file that is non-blocking from the start has deadlines, and hangs up when closed during a read.
	fd, err := unix.FcntlInt(master.Fd(), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return "", errors.Join(err, tty.Close())
	}
	err = unix.SetNonblock(fd, true)
	c.terminal = os.NewFile(uintptr(fd), master.Name())
	c.tty = tty
	return tty.Name(), errors.Join(err, c.Resize(size))
}

// Resize sets the size of the terminal. Without one, it returns errors.ErrUnsupported.
func (c *Command) Resize(size WindowSize) error {
	if c.terminal == nil {
		return errors.ErrUnsupported
	}
	raw, err := c.terminal.SyscallConn()
	if err != nil {
		return err
	}
	controlErr := raw.Control(func(fd uintptr) {
		err = unix.IoctlSetWinsize(int(fd), unix.TIOCSWINSZ, &unix.Winsize{Row: uint16(size.Rows), Col: uint16(size.Columns)})
	})
	return errors.Join(controlErr, err)
}

func (c *Command) startInTerminal(cmd *exec.Cmd) error {
	cmd.Stdin = c.tty
	cmd.Stdout = c.tty
	cmd.Stderr = c.tty
	if err := cmd.Start(); err != nil {
		return err
	}
	c.group.Store(int64(cmd.Process.Pid))
	c.tty.Close()
	c.run = func() {
		go io.Copy(c.terminal, c.Channel)
		exited := make(chan struct{})
		go func() {
			cmd.Wait()
			c.group.Store(0)
			close(exited)
			c.terminal.SetReadDeadline(time.Now().Add(drainTimeout))
		}()
		c.copyFromTerminal(exited)
		<-exited
		c.reportExit(cmd.ProcessState)
	}
	return nil
}

// copyFromTerminal sends the terminal's output until it is closed or, after the command has exited, drained.
func (c *Command) copyFromTerminal(exited <-chan struct{}) {
	buffer := make([]byte, 32<<10)
	for drained := 0; drained < maxDrainBytes; {
		n, err := c.terminal.Read(buffer)
		if _, writeErr := c.Channel.Write(buffer[:n]); err != nil || writeErr != nil {
			return
		}
		select {
		case <-exited:
			drained += n
			c.terminal.SetReadDeadline(time.Now().Add(drainTimeout))
		default:
		}
	}
}
