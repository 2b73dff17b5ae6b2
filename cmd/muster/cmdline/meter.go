package cmdline

import (
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"muster/internal/progress"
	"muster/internal/statusline"
	"muster/internal/stdio"
)

// quietPeriod passes before the first line in a log, which cron would send as mail.
const quietPeriod = 30 * time.Second

// Meter shows the progress of a task by counting the bytes written to it. It keeps a status line on a terminal, and
// otherwise prints lines at growing intervals. Only Clear may be called concurrently with Write.
type Meter struct {
	out              io.Writer
	task             string
	total            int64
	done             atomic.Int64
	line             *statusline.Line
	log              progress.Log
	started, checked time.Time
}

// NewMeter starts a Meter for a task of total bytes, or of unknown size if that is 0. The caller must call Clear.
func NewMeter(out io.Writer, task string, total int64) *Meter {
	now := time.Now()
	m := &Meter{out: out, task: task, total: total, started: now, checked: now}
	m.line = statusline.Start(out, func(elapsed time.Duration) string { return fmt.Sprintf("%s: %s", task, m.status(elapsed)) })
	return m
}

func (m *Meter) status(elapsed time.Duration) progress.Status {
	return progress.Status{Done: m.done.Load(), Total: m.total, ElapsedMS: elapsed.Milliseconds()}
}

// Write counts b. It never fails.
func (m *Meter) Write(b []byte) (int, error) {
	m.done.Add(int64(len(b)))
	if time.Since(m.checked) < time.Second {
		return len(b), nil
	}
	m.checked = time.Now()
	elapsed := m.checked.Sub(m.started)
	if status := m.status(elapsed); elapsed >= quietPeriod && !stdio.IsTerminal(m.out) && m.log.IsDue(status) {
		fmt.Fprintf(m.out, "muster: %s: %s\n", m.task, status)
	}
	return len(b), nil
}

// Hide erases the line on a terminal until show is called.
func (m *Meter) Hide() (show func()) { return m.line.Hide() }

// Clear erases the line on a terminal for good.
func (m *Meter) Clear() { m.line.Stop() }
