package logbuf

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"testing"
	"testing/slogtest"
	"time"
	"unsafe"
)

func TestLog_SuppressesRepeats(t *testing.T) {
	var out strings.Builder
	l := New(&out)
	h := l.Logger(slog.LevelInfo).Handler()
	at := time.Date(2026, 12, 17, 10, 0, 0, 0, time.UTC)
	emit := func(after time.Duration, text string) {
		t.Helper()
		if err := h.Handle(context.Background(), slog.NewRecord(at.Add(after), slog.LevelWarn, text, 0)); err != nil {
			t.Fatal(err)
		}
	}
	for i := range 100 {
		emit(time.Duration(i)*time.Millisecond, "disk full")
	}
	emit(time.Second, "another")
	if n := strings.Count(out.String(), "disk full"); n != maxRepeats {
		t.Errorf("written %d times, want %d", n, maxRepeats)
	}
	emit(window+time.Second, "later")
	if !strings.Contains(out.String(), `time=2026-12-17T10:00:11.000Z level=WARN msg="disk full" repeated=95`) {
		t.Errorf("the suppressed lines were not counted:\n%s", out.String())
	}
}

func TestLog_BoundsLinesThatAClientVaries(t *testing.T) {
	var out strings.Builder
	l := New(&out)
	h := l.Logger(slog.LevelInfo).Handler()
	at := time.Date(2026, 12, 17, 10, 0, 0, 0, time.UTC)
	emit := func(after time.Duration, text string, attrs ...any) {
		t.Helper()
		r := slog.NewRecord(at.Add(after), slog.LevelWarn, text, 0)
		r.Add(attrs...)
		if err := h.Handle(context.Background(), r); err != nil {
			t.Fatal(err)
		}
	}
	for port := range 1000 {
		emit(0, "rejected", "err", strings.Repeat("\x01", 10_000), "port", port)
	}
	first, _, _ := strings.Cut(out.String(), "\n")
	if len(first) > maxLineBytes+40 || !strings.HasSuffix(first, "port=0") {
		t.Errorf("the first line has %d bytes and ends in %q", len(first), first[len(first)-20:])
	}
	if out.Len() > maxWarningBytes+2*maxLineBytes {
		t.Errorf("one window wrote %d bytes", out.Len())
	}
	written := strings.Count(out.String(), "\n")
	emit(0, "rejected", "job", 7)
	emit(0, "another problem")
	emit(window, "later")
	for _, want := range []string{"another problem", fmt.Sprintf(`msg="rejected" omitted=%d`, 1001-written)} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the log lacks %q", want)
		}
	}
	if len(l.Find("job", "7")) != 1 {
		t.Error("the history lacks an omitted line about a job")
	}
}

func TestFind(t *testing.T) {
	var out strings.Builder
	l := New(&out)
	log := l.Logger(slog.LevelInfo).With("node", "n1")
	for i := range 30 {
		log.Info("started", "job", i, "attempt", 0)
	}
	log.Debug("not written", "job", 1)
	if strings.Contains(out.String(), "not written") {
		t.Error("a line below the level is written")
	}
	got := l.Find("job", "1")
	if len(got) != 2 || got[0].Text != "level=INFO msg=started node=n1 job=1 attempt=0" {
		t.Errorf("lines of job 1: %v", got)
	}
}

func TestLog_BufferIsBounded(t *testing.T) {
	l := New(new(strings.Builder))
	log := l.Logger(slog.LevelInfo)
	long := strings.Repeat("x", 64<<10)
	for i := range 2000 {
		log.Info(long, "job", i)
	}
	if len(l.Find("job", "0")) != 0 || len(l.Find("job", "1999")) != 1 || l.bytes > bufferBytes {
		t.Errorf("%d bytes are kept", l.bytes)
	}
}

// The handler passes the standard slog conformance tests.
func TestHandler(t *testing.T) {
	var out strings.Builder
	h := New(&out).Logger(slog.LevelDebug).Handler()
	results := func() []map[string]any {
		var all []map[string]any
		for line := range strings.Lines(out.String()) {
			all = append(all, parseFields(line))
		}
		return all
	}
	if err := slogtest.TestHandler(h, results); err != nil {
		t.Error(err)
	}
}

// parseFields parses a line of key=value pairs, where dots in keys denote groups.
func parseFields(line string) map[string]any {
	out := map[string]any{}
	for _, pair := range strings.Fields(line) {
		key, value, _ := strings.Cut(pair, "=")
		at := out
		parts := strings.Split(key, ".")
		for _, g := range parts[:len(parts)-1] {
			if at[g] == nil {
				at[g] = map[string]any{}
			}
			at = at[g].(map[string]any)
		}
		at[parts[len(parts)-1]] = value
	}
	return out
}

func BenchmarkBufferedLine(b *testing.B) {
	log := New(new(strings.Builder)).Logger(slog.LevelInfo).With("node", "n1")
	for b.Loop() {
		log.Debug("runs", "job", 12345, "attempt", 0, "pid", 4711)
	}
}

// Short lines take more memory in bookkeeping than in text.
func TestHistoryOfShortLinesIsBounded(t *testing.T) {
	l := New(io.Discard)
	for range bufferBytes / 16 {
		l.buffer(time.Time{}, "job=1")
	}
	if size := cap(l.lines) * int(unsafe.Sizeof(Line{})); size > bufferBytes {
		t.Errorf("the history takes %d bytes, want at most %d", size, bufferBytes)
	}
}

func TestRefusals_OfOneCallerDoNotHideThoseOfAnother(t *testing.T) {
	var out strings.Builder
	log := New(&out).Logger(slog.LevelInfo)
	for i := range 1000 {
		log.Warn(Refused, "uid", 1, "host", "login", "method", i)
		log.Warn(Refused, "uid", 1, "host", i)
		log.Warn(Refused, "uid", 100+i, "host", "n1")
		log.Warn(Refused, "host", i)
	}
	log.Warn(Refused, "uid", 2, "host", "login", "method", "backup")
	if !strings.Contains(out.String(), "uid=2 host=login method=backup") {
		t.Errorf("the second caller is missing from:\n%s", &out)
	}
	if out.Len() > 5*maxWarningBytes {
		t.Errorf("invented callers have logged %d bytes", out.Len())
	}
}
