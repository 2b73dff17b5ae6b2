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

// rawTerminal hands the terminal of srun to the task's: keys go there as they
// are. restore undoes it.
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

// ownTerminal tells whether srun reads a terminal; without one the task of --pty gets none
// either, and output without carriage returns, as in Slurm.
func ownTerminal(in *cli.Invocation) bool {
	if cli.IsTerminal(os.Stdin) {
		return true
	}
	in.Errorf("ioctl(TIOCGWINSZ): %s", slurm.ErrorText(int(syscall.ENOTTY)))
	in.Errorf("Not using a pseudo-terminal, disregarding --pty option")
	return false
}

// rawLines is for what srun itself has to say on a terminal that is raw: there a new line begins
// below the end of the last.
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

// backgroundPause is how long srun waits to see whether it is in the foreground again.
const backgroundPause = 200 * time.Millisecond

// keyboard is a terminal as input. In the background srun gets none of it and goes on, where
// reading would stop it: several may run there, and come back.
type keyboard struct{ terminal *os.File }

// Read implements io.Reader.
func (k keyboard) Read(b []byte) (int, error) {
	for wrong := 0; ; time.Sleep(backgroundPause) {
		n, err := k.terminal.Read(b)
		if !errors.Is(err, syscall.EIO) || wrong > 0 {
			return n, err
		}
		// It may have come to the foreground just now; the next time that is no excuse.
		if !k.elsewhere() {
			wrong++
		}
	}
}

// elsewhere tells whether the terminal is there for another job of the user's shell.
func (k keyboard) elsewhere() bool {
	var front int32
	errno := cli.TerminalCall(int(k.terminal.Fd()), syscall.TIOCGPGRP, unsafe.Pointer(&front))
	return errno == 0 && int(front) != syscall.Getpgrp()
}

// windowSize is the size of a terminal.
func windowSize(fd int) (rows, columns uint16, ok bool) {
	var size struct{ rows, columns, x, y uint16 }
	errno := cli.TerminalCall(fd, syscall.TIOCGWINSZ, unsafe.Pointer(&size))
	return size.rows, size.columns, errno == 0 && size.rows > 0
}

// foreground is the process group that reads the terminal, 0 if standard input is none.
func foreground() int {
	var group int32
	if cli.TerminalCall(0, syscall.TIOCGPGRP, unsafe.Pointer(&group)) != 0 {
		return 0
	}
	return int(group)
}
