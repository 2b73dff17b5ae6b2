// Package logbuf writes the log of a daemon: a line that comes again and again is
// written a few times and then counted. The last lines are remembered, also those that are
// below the level from which on lines are written, for whoever asks what became of
// something.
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
	// window is how long lines are counted; same is how many equal ones are written in it.
	window = 10 * time.Second
	same   = 5
	// remembered is how many bytes of lines are kept.
	remembered = 4 << 20
)

// Line is one line of a log.
type Line struct {
	At   time.Time
	Text string // level, message and attributes, as slog.TextHandler writes them
}

// Log is where the lines go. Its methods may be called from any goroutine.
type Log struct {
	mu    sync.Mutex
	out   io.Writer
	began time.Time      // of the window
	seen  map[string]int // how often each line came in it
	lines []Line
	bytes int
}

// New makes a log that writes to out.
func New(out io.Writer) *Log { return &Log{out: out, seen: map[string]int{}} }

// Logger makes a logger. Lines from a level on are written; it may change meanwhile.
func (l *Log) Logger(level slog.Leveler) *slog.Logger {
	h := &handler{log: l, level: level, shared: &shared{}}
	h.text = slog.NewTextHandler(&h.shared.line, &slog.HandlerOptions{Level: slog.LevelDebug})
	return slog.New(h)
}

// add takes one line, without its end, and writes it or only remembers it.
func (l *Log) add(at time.Time, text string, write bool) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !write {
		l.remember(at, text)
		return nil
	}
	if at.Sub(l.began) >= window || at.Before(l.began) {
		if err := l.turn(at); err != nil {
			return err
		}
	}
	l.seen[text]++
	if l.seen[text] > same {
		return nil
	}
	return l.write(at, text)
}

// turn begins a new window: what was counted in the last one is said.
func (l *Log) turn(at time.Time) error {
	before := l.seen
	l.began = at
	l.seen = map[string]int{}
	for text, n := range before {
		if n > same {
			if err := l.write(at, text+" repeated="+strconv.Itoa(n-same)); err != nil {
				return err
			}
		}
	}
	return nil
}

func (l *Log) write(at time.Time, text string) error {
	l.remember(at, text)
	if !at.IsZero() {
		text = "time=" + at.Format("2006-01-02T15:04:05.000Z07:00") + " " + text
	}
	_, err := io.WriteString(l.out, text+"\n")
	return err
}

func (l *Log) remember(at time.Time, text string) {
	l.lines = append(l.lines, Line{at, text})
	l.bytes += len(text)
	drop := 0
	for l.bytes > remembered {
		l.bytes -= len(l.lines[drop].Text)
		l.lines[drop] = Line{}
		drop++
	}
	l.lines = l.lines[drop:]
}

// Find gives the remembered lines that have an attribute of a value, oldest first.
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

// handler formats lines for a Log.
type handler struct {
	log    *Log
	level  slog.Leveler // from which on lines are written
	text   slog.Handler // writes into shared.line
	shared *shared
}

// shared is where the handlers of one logger put a line, one at a time.
type shared struct {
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
	r.Time = time.Time{} // left out of the line, so that lines can be compared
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
