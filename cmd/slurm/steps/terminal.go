package steps

import (
	"bytes"
	"errors"
	"io"
	"os"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"muster/api/slurm"
	"muster/cmd/slurm/cli"
)

// makeTerminalRaw puts srun's terminal into raw mode, so that keystrokes reach the task's terminal
// unchanged. restore undoes that.
func (s *stepIO) rawTerminal() (restore func()) {
	if rows, columns, ok := windowSize(0); ok {
		s.start.Rows = rows
		s.start.Columns = columns
	}
	var old syscall.Termios
	if cli.TerminalCall(0, syscall.TCGETS, unsafe.Pointer(&old)) != 0 {
		return func() {}
	}
	raw := old
	raw.Iflag &^= syscall.IGNBRK | syscall.BRKINT | syscall.PARMRK | syscall.ISTRIP | syscall.INLCR | syscall.IGNCR | syscall.ICRNL | syscall.IXON
	raw.Oflag &^= syscall.OPOST
	raw.Lflag &^= syscall.ECHO | syscall.ECHONL | syscall.ICANON | syscall.ISIG | syscall.IEXTEN
	raw.Cflag = raw.Cflag&^(syscall.CSIZE|syscall.PARENB) | syscall.CS8
	raw.Cc[syscall.VMIN], raw.Cc[syscall.VTIME] = 1, 0
	cli.TerminalCall(0, syscall.TCSETS, unsafe.Pointer(&raw))
	own := &rawLines{to: s.c.In.Stderr}
	if cli.IsTerminal(os.Stderr) {
		own.raw.Store(true)
		s.c.In.Stderr = own
		s.err = own
	}
	return func() {
		own.raw.Store(false)
		cli.TerminalCall(0, syscall.TCSETS, unsafe.Pointer(&old))
	}
}

// checkTerminal reports whether srun's standard input is a terminal. If not, it prints Slurm's
// messages, and the --pty task runs without a terminal and without carriage returns in its output.
func ownTerminal(in *cli.Invocation) bool {
	if cli.IsTerminal(os.Stdin) {
		return true
	}
	in.Errorf("ioctl(TIOCGWINSZ): %s", slurm.ErrorText(int(syscall.ENOTTY)))
	in.Errorf("Not using a pseudo-terminal, disregarding --pty option")
	return false
}

// crlfWriter translates LF to CRLF while the terminal is in raw mode, so that srun's own messages
// start at the left margin.
type rawLines struct {
	to  io.Writer
	raw atomic.Bool
}

// Write implements io.Writer.
func (w *rawLines) Write(b []byte) (int, error) {
	text := b
	if w.raw.Load() {
		text = bytes.ReplaceAll(b, []byte("\n"), []byte("\r\n"))
	}
	if _, err := w.to.Write(text); err != nil {
		return 0, err
	}
	return len(b), nil
}

// foregroundPollInterval is how often a background srun checks whether it is in the foreground
// again.
const backgroundPause = 200 * time.Millisecond

// terminalReader reads from a terminal. While srun is in the background, Read waits instead of
// failing or stopping the process, so that several sruns can run there and be brought back.
type keyboard struct{ terminal *os.File }

// Read implements io.Reader.
func (k keyboard) Read(b []byte) (int, error) {
	for wrong := 0; ; time.Sleep(backgroundPause) {
		n, err := k.terminal.Read(b)
		if !errors.Is(err, syscall.EIO) || wrong > 0 {
			return n, err
		}
		// srun may have just returned to the foreground, so tolerate one EIO there.
		if !k.elsewhere() {
			wrong++
		}
	}
}

// isBackground reports whether another process group is in the terminal's foreground.
func (k keyboard) elsewhere() bool {
	var front int32
	errno := cli.TerminalCall(int(k.terminal.Fd()), syscall.TIOCGPGRP, unsafe.Pointer(&front))
	return errno == 0 && int(front) != syscall.Getpgrp()
}

// terminalSize returns the size of the terminal fd; ok is false if it is unknown.
func windowSize(fd int) (rows, columns uint16, ok bool) {
	var size struct{ rows, columns, x, y uint16 }
	errno := cli.TerminalCall(fd, syscall.TIOCGWINSZ, unsafe.Pointer(&size))
	return size.rows, size.columns, errno == 0 && size.rows > 0
}

// foregroundGroup returns the terminal's foreground process group, or 0 if standard input is not a
// terminal.
func foreground() int {
	var group int32
	if cli.TerminalCall(0, syscall.TIOCGPGRP, unsafe.Pointer(&group)) != 0 {
		return 0
	}
	return int(group)
}
