// Package logbuf is the slog backend of the daemons. It bounds the size and rate of lines, and keeps the
// most recent lines of all levels in memory so that `muster logs --daemons` can show what happened to a job.
package logbuf

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"muster/internal/english"
)

// Refused is the message of the warning for a request that lacks a permission or a valid credential. Administrators
// search for it. It needs the attribute "host" and, if the user is known, "uid"; see scopesOf.
const Refused = "request refused"

const (
	// At most maxRepeats identical lines are written per window; the rest are counted.
	window     = 10 * time.Second
	maxRepeats = 5
	// maxMessageBytes bounds the lines with the same message per window, whatever their attributes, which
	// a client can often vary. Warnings and errors have less, because nothing healthy repeats them.
	maxMessageBytes = 256 << 10
	maxWarningBytes = 16 << 10
	maxCallerBytes  = 1 << 10 // of one caller's refusals
	// Longer lines lose their middle. An error may carry a stack trace.
	maxLineBytes      = 4000
	maxErrorLineBytes = 12 << 10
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
	windowStart time.Time         // start of the current window
	seen        map[string]int    // occurrences of each line in the current window
	messages    map[message]usage // in the current window
	lines       []Line
	bytes       int
}

// message identifies the lines that one statement logs.
type message struct {
	level slog.Level
	text  string
	// caller and group narrow a refusal's rate limit, as formatted attributes. A line counts against both.
	caller, group string
}

// usage is what the lines of a message have taken in one window.
type usage struct {
	bytes   int
	omitted int // lines beyond the limit
}

func (m message) limit() int {
	if m.caller != "" {
		return maxCallerBytes
	}
	if m.level >= slog.LevelWarn {
		return maxWarningBytes
	}
	return maxMessageBytes
}

// New returns a Log that writes to out.
func New(out io.Writer) *Log {
	return &Log{out: out, seen: map[string]int{}, messages: map[message]usage{}}
}

// Logger returns a logger that writes lines at or above level, which may change over time. Lower
// lines are only kept in memory.
func (l *Log) Logger(level slog.Leveler) *slog.Logger {
	h := &handler{log: l, level: level, shared: &formatBuffer{}}
	h.text = slog.NewTextHandler(&h.shared.line, &slog.HandlerOptions{Level: slog.LevelDebug})
	return slog.New(h)
}

// add records a line, given without its newline, and writes it if write is set.
func (l *Log) add(at time.Time, m message, text string, write bool) error {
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
	if l.seen[text] >= maxRepeats {
		l.seen[text]++
		return nil
	}
	if !l.charge(m, len(text)) {
		if strings.Contains(text, " job=") {
			l.buffer(at, text) // muster logs --daemons must tell the whole story of a job
		}
		return nil
	}
	l.seen[text]++
	return l.write(at, text)
}

// charge counts a line against the limits of its caller, if any, and of its message. It reports whether both had room.
func (l *Log) charge(m message, size int) bool {
	scopes := []message{{level: m.level, text: m.text, caller: m.caller}, {level: m.level, text: m.text, group: m.group}}
	if m.caller == "" {
		scopes = scopes[1:]
	}
	for _, scope := range scopes {
		if used := l.messages[scope]; used.bytes >= scope.limit() && m.level > slog.LevelDebug {
			used.omitted++
			l.messages[scope] = used
			return false
		}
	}
	for _, scope := range scopes {
		used := l.messages[scope]
		used.bytes += size
		l.messages[scope] = used
	}
	return true
}

// scopesOf returns the rate limits of a refusal, so that no caller can hide those of others. A user shares one with the
// others of the same host, which can invent users. Clients without a user share one, because they can vary their address.
func scopesOf(r slog.Record) (caller, group string) {
	attrs := map[string]string{}
	for attr := range r.Attrs {
		attrs[attr.Key] = " " + attr.Key + "=" + english.Printable(attr.Value.String())
	}
	if attrs["uid"] == "" {
		return attrs["host"], ""
	}
	return attrs["uid"], attrs["host"]
}

// startWindow begins a new window and logs how many lines the previous one suppressed.
func (l *Log) startWindow(at time.Time) error {
	var summaries []string
	for text, n := range l.seen {
		if n > maxRepeats {
			summaries = append(summaries, text+" repeated="+strconv.Itoa(n-maxRepeats))
		}
	}
	for m, used := range l.messages {
		if used.omitted > 0 {
			summaries = append(summaries, fmt.Sprintf("level=%s msg=%q%s omitted=%d", m.level, m.text, m.caller+m.group, used.omitted))
		}
	}
	l.windowStart = at
	l.seen = map[string]int{}
	l.messages = map[message]usage{}
	for _, text := range summaries {
		if err := l.write(at, text); err != nil {
			return err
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

// Lines returns all buffered lines, oldest first.
func (l *Log) Lines() []Line {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.lines)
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
	text := shorten(bytes.TrimSuffix(h.shared.line.Bytes(), []byte("\n")), r.Level)
	if h.shared.line.Cap() > 4*maxErrorLineBytes {
		h.shared.line = bytes.Buffer{}
	}
	h.shared.mu.Unlock()
	if err != nil {
		return err
	}
	m := message{level: r.Level, text: english.Truncate(r.Message, maxLineBytes/2)}
	if r.Message == Refused {
		m.caller, m.group = scopesOf(r)
	}
	return h.log.add(at, m, text, r.Level >= h.level.Level())
}

// shorten returns line, without its middle if it is too long. The end often names the job or node.
func shorten(line []byte, level slog.Level) string {
	const marker = "[...]"
	limit := maxLineBytes
	if level >= slog.LevelError {
		limit = maxErrorLineBytes
	}
	if len(line) <= limit {
		return string(line)
	}
	tail := limit / 4
	head := limit - tail - len(marker)
	return strings.ToValidUTF8(string(line[:head])+marker+string(line[len(line)-tail:]), "")
}

// WithAttrs implements slog.Handler.
func (h *handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &handler{log: h.log, level: h.level, text: h.text.WithAttrs(attrs), shared: h.shared}
}

// WithGroup implements slog.Handler.
func (h *handler) WithGroup(name string) slog.Handler {
	return &handler{log: h.log, level: h.level, text: h.text.WithGroup(name), shared: h.shared}
}
