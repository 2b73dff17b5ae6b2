package cmdline

import (
	"fmt"
	"io"
	"time"

	"muster/internal/progress"
	"muster/internal/stdio"
)

const (
	quietPeriod = 30 * time.Second // before the first line in a log, which cron would send as mail
	eraseLine   = "\r\x1b[K"
)

// Meter shows the progress of a task by counting the bytes written to it. It redraws one line on a terminal, and
// otherwise prints lines at growing intervals. It is not safe for concurrent use.
type Meter struct {
	out            io.Writer
	task           string
	status         progress.Status
	log            progress.Log
	started, shown time.Time
}

// NewMeter returns a Meter for a task of total bytes, or of unknown size if that is 0.
func NewMeter(out io.Writer, task string, total int64) *Meter {
	now := time.Now()
	return &Meter{out: out, task: task, status: progress.Status{Total: total}, started: now, shown: now}
}

// Write counts b. It never fails.
func (m *Meter) Write(b []byte) (int, error) {
	m.status.Done += int64(len(b))
	if time.Since(m.shown) < time.Second {
		return len(b), nil
	}
	m.shown = time.Now()
	elapsed := m.shown.Sub(m.started)
	m.status.ElapsedMS = elapsed.Milliseconds()
	if stdio.IsTerminal(m.out) {
		fmt.Fprintf(m.out, "%s%s: %s\r", eraseLine, m.task, m.status)
	} else if elapsed >= quietPeriod && m.log.IsDue(m.status) {
		fmt.Fprintf(m.out, "muster: %s: %s\n", m.task, m.status)
	}
	return len(b), nil
}

// Clear erases the line on a terminal.
func (m *Meter) Clear() {
	if stdio.IsTerminal(m.out) {
		fmt.Fprint(m.out, eraseLine)
	}
}
