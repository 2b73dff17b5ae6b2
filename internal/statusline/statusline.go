// Package statusline shows on a terminal what a command is waiting for, once that has taken a while.
package statusline

import (
	"io"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"muster/internal/stdio"
)

// Delay is how long work may take before its line appears.
const Delay = 2 * time.Second

const redrawInterval = 250 * time.Millisecond

// The text is drawn to the right of the cursor, which stays in place, and does not wrap. So it never destroys output, even an
// unfinished line.
const (
	beforeText = "\x1b7\x1b[?7l"
	afterText  = erase + "\x1b[?7h\x1b8"
	erase      = "\x1b[K"
)

// Line is a text that is redrawn until Stop. It is safe for concurrent use, and a nil *Line shows nothing.
type Line struct {
	out       io.Writer
	isVisible func() bool
	text      func(elapsed time.Duration) string
	started   time.Time

	mu        sync.Mutex
	timer     *time.Timer
	hidden    int
	isDrawn   bool
	isStopped bool
}

// Start shows the result of text on out after Delay, while out is a terminal and the process is in its foreground. text is
// called from another goroutine.
func Start(out io.Writer, text func(elapsed time.Duration) string) *Line {
	return start(out, func() bool { return isForegroundTerminal(out) }, text)
}

func start(out io.Writer, isVisible func() bool, text func(time.Duration) string) *Line {
	l := &Line{out: out, isVisible: isVisible, text: text, started: time.Now()}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.timer = time.AfterFunc(Delay, l.draw)
	return l
}

func isForegroundTerminal(out io.Writer) bool {
	if !stdio.IsTerminal(out) || os.Getenv("TERM") == "dumb" {
		return false
	}
	group, err := unix.IoctlGetUint32(int(out.(*os.File).Fd()), unix.TIOCGPGRP)
	return err != nil || int(group) == unix.Getpgrp() // only the controlling terminal has a background
}

func (l *Line) draw() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.isStopped {
		return
	}
	if l.hidden == 0 && l.isVisible() {
		io.WriteString(l.out, beforeText+l.text(time.Since(l.started))+afterText)
		l.isDrawn = true
	}
	l.timer.Reset(redrawInterval)
}

// Hide erases the line until show is called, so that the command can print.
func (l *Line) Hide() (show func()) {
	if l == nil {
		return func() {}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.hidden++
	l.erase()
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.hidden--
	}
}

// Stop erases the line for good.
func (l *Line) Stop() {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.isStopped = true
	l.timer.Stop()
	l.erase()
}

func (l *Line) erase() {
	if l.isDrawn {
		io.WriteString(l.out, erase)
	}
	l.isDrawn = false
}
