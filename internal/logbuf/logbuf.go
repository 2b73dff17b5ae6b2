// Package logbuf is the slog backend of the daemons. It rate-limits repeated lines, and keeps the
// most recent lines of all levels in memory so that `muster logs` can show what happened to a job.
package logbuf

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	// At most maxRepeats identical lines are written per window; the rest are counted.
	window     = 10 * time.Second
	maxRepeats = 5
	// bufferBytes is the size of the in-memory history.
	bufferBytes = 4 << 20
	// lineOverhead is the memory that a line takes besides its text: the Line itself, spare capacity
	// of the slice, and the allocator's rounding.
	lineOverhead = 64
)

// Line is one log line.
type Line struct {
	At   time.Time
	Text string // level, message and attributes in slog.TextHandler format
}

// Log is a log destination with an in-memory history. It is safe for concurrent use.
type Log struct {
	mu          sync.Mutex
	out         io.Writer
	windowStart time.Time      // start of the current window
	seen        map[string]int // occurrences of each line in the current window
	lines       []Line
	bytes       int
}

// New returns a Log that writes to out.
func New(out io.Writer) *Log { return &Log{out: out, seen: map[string]int{}} }

// Logger returns a logger that writes lines at or above level, which may change over time. Lower
// lines are only kept in memory.
func (l *Log) Logger(level slog.Leveler) *slog.Logger {
	h := &handler{log: l, level: level, shared: &formatBuffer{}}
	h.text = slog.NewTextHandler(&h.shared.line, &slog.HandlerOptions{Level: slog.LevelDebug})
	return slog.New(h)
}

// add records a line, given without its newline, and writes it if write is set.
func (l *Log) add(at time.Time, text string, write bool) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !write {
		l.buffer(at, text)
		return nil
	}
	if at.Sub(l.windowStart) >= window || at.Before(l.windowStart) {
		if err := l.startWindow(at); err != nil {
			return err
		}
	}
	l.seen[text]++
	if l.seen[text] > maxRepeats {
		return nil
	}
	return l.write(at, text)
}

// startWindow begins a new window and logs how many repeats the previous one suppressed.
func (l *Log) startWindow(at time.Time) error {
	before := l.seen
	l.windowStart = at
	l.seen = map[string]int{}
	for text, n := range before {
		if n > maxRepeats {
			if err := l.write(at, text+" repeated="+strconv.Itoa(n-maxRepeats)); err != nil {
				return err
			}
		}
	}
	return nil
}

func (l *Log) write(at time.Time, text string) error {
	l.buffer(at, text)
	if !at.IsZero() {
		text = "time=" + at.Format("2006-01-02T15:04:05.000Z07:00") + " " + text
	}
	_, err := io.WriteString(l.out, text+"\n")
	return err
}

func (l *Log) buffer(at time.Time, text string) {
	l.lines = append(l.lines, Line{at, text})
	l.bytes += len(text) + lineOverhead
	drop := 0
	for l.bytes > bufferBytes {
		l.bytes -= len(l.lines[drop].Text) + lineOverhead
		l.lines[drop] = Line{}
		drop++
	}
	l.lines = l.lines[drop:]
}

// Find returns the buffered lines that have the attribute name=value, oldest first.
func (l *Log) Find(name, value string) []Line {
	l.mu.Lock()
	defer l.mu.Unlock()
	want := " " + name + "=" + value
	var out []Line
	for _, x := range l.lines {
		if at := strings.Index(x.Text, want); at >= 0 && (len(x.Text) == at+len(want) || x.Text[at+len(want)] == ' ') {
			out = append(out, x)
		}
	}
	return out
}

// handler is the slog.Handler of a Log.
type handler struct {
	log    *Log
	level  slog.Leveler // minimum level that is written
	text   slog.Handler // formats into shared.line
	shared *formatBuffer
}

// formatBuffer is the buffer that all handlers derived from one logger share.
type formatBuffer struct {
	mu   sync.Mutex
	line bytes.Buffer
}

// Enabled implements slog.Handler.
func (h *handler) Enabled(ctx context.Context, level slog.Level) bool {
	return h.text.Enabled(ctx, level)
}

// Handle implements slog.Handler.
func (h *handler) Handle(ctx context.Context, r slog.Record) error {
	at := r.Time
	r.Time = time.Time{} // omit the time, so that repeated lines compare equal
	h.shared.mu.Lock()
	h.shared.line.Reset()
	err := h.text.Handle(ctx, r)
	text := strings.TrimSuffix(h.shared.line.String(), "\n")
	h.shared.mu.Unlock()
	if err != nil {
		return err
	}
	return h.log.add(at, text, r.Level >= h.level.Level())
}

// WithAttrs implements slog.Handler.
func (h *handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &handler{log: h.log, level: h.level, text: h.text.WithAttrs(attrs), shared: h.shared}
}

// WithGroup implements slog.Handler.
func (h *handler) WithGroup(name string) slog.Handler {
	return &handler{log: h.log, level: h.level, text: h.text.WithGroup(name), shared: h.shared}
}
