package steps

import (
	"bytes"
	"errors"
	"io"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
	"golang.org/x/term"

	"muster/cmd/slurm/cli"
	"muster/internal/stdio"
	"muster/slurm"
)

// makeTerminalRaw puts srun's terminal into raw mode, so that keystrokes reach the task's terminal
// unchanged. restore undoes that.
func (s *stepRunner) makeTerminalRaw() (restore func()) {
	if rows, columns, ok := terminalSize(0); ok {
		s.start.Rows = rows
		s.start.Columns = columns
	}
	old, err := term.MakeRaw(syscall.Stdin)
	if err != nil {
		return func() {}
	}
	stderr := &crlfWriter{to: s.cmd.In.Stderr}
	if stdio.IsTerminal(os.Stderr) {
		stderr.raw.Store(true)
		s.cmd.In.Stderr = stderr
		s.stderr = stderr
	}
	return func() {
		stderr.raw.Store(false)
		term.Restore(syscall.Stdin, old)
	}
}

// interruptReader reads from a terminal in raw mode. While keystrokes cannot reach the task, it turns Ctrl-C into a SIGINT
// for srun, or the user could not leave.
type interruptReader struct {
	terminal io.Reader
	isCutOff func() bool
}

// Read implements io.Reader.
func (r interruptReader) Read(b []byte) (int, error) {
	const ctrlC = 3
	n, err := r.terminal.Read(b)
	if bytes.IndexByte(b[:n], ctrlC) >= 0 && r.isCutOff() {
		syscall.Kill(os.Getpid(), syscall.SIGINT)
	}
	return n, err
}

// checkTerminal reports whether srun's standard input is a terminal. If not, it prints Slurm's
// messages, and the --pty task runs without a terminal and without carriage returns in its output.
func checkTerminal(in *cli.Invocation) bool {
	if stdio.IsTerminal(os.Stdin) {
		return true
	}
	in.Errorf("ioctl(TIOCGWINSZ): %s", slurm.ErrorText(int(syscall.ENOTTY)))
	in.Errorf("Not using a pseudo-terminal, disregarding --pty option")
	return false
}

// crlfWriter translates LF to CRLF while the terminal is in raw mode, so that srun's own messages
// start at the left margin.
type crlfWriter struct {
	to  io.Writer
	raw atomic.Bool
}

// Write implements io.Writer.
func (w *crlfWriter) Write(b []byte) (int, error) {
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
const foregroundPollInterval = 200 * time.Millisecond

// terminalReader reads from a terminal. While srun is in the background, Read waits instead of
// failing or stopping the process, so that several sruns can run there and be brought back.
type terminalReader struct{ terminal *os.File }

// Read implements io.Reader.
func (r terminalReader) Read(b []byte) (int, error) {
	for failures := 0; ; time.Sleep(foregroundPollInterval) {
		n, err := r.terminal.Read(b)
		if !errors.Is(err, syscall.EIO) || failures > 0 {
			return n, err
		}
		// srun may have just returned to the foreground, so tolerate one EIO there.
		if !r.isBackground() {
			failures++
		}
	}
}

// isBackground reports whether another process group is in the terminal's foreground.
func (r terminalReader) isBackground() bool {
	group, err := unix.IoctlGetUint32(int(r.terminal.Fd()), unix.TIOCGPGRP)
	return err == nil && int(group) != syscall.Getpgrp()
}

// terminalSize returns the size of the terminal fd; ok is false if it is unknown.
func terminalSize(fd int) (rows, columns uint16, ok bool) {
	width, height, err := term.GetSize(fd)
	return uint16(height), uint16(width), err == nil && height > 0
}

// foregroundGroup returns the terminal's foreground process group, or 0 if standard input is not a
// terminal.
func foregroundGroup() int {
	group, err := unix.IoctlGetUint32(syscall.Stdin, unix.TIOCGPGRP)
	if err != nil {
		return 0
	}
	return int(group)
}
