package panics

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"strings"
	"testing"
)

func TestGuard_ReturnsTheErrorOfTheFunction(t *testing.T) {
	g := NewGuard(slog.New(slog.DiscardHandler))
	if err := g.Run("request", func() error { return io.EOF }); err != io.EOF {
		t.Errorf("Run = %v, want io.EOF", err)
	}
	if g.Count() != 0 {
		t.Errorf("Count = %d, want 0", g.Count())
	}
}

func TestGuard_RecoversLogsAndCounts(t *testing.T) {
	var log bytes.Buffer
	g := NewGuard(slog.New(slog.NewTextHandler(&log, nil)))

	err := g.Run("request", func() error { panic("secret") }, "job", 7)

	var recovered *Error
	if !errors.As(err, &recovered) || recovered.Value != "secret" {
		t.Fatalf("Run = %#v, want an *Error with the panic's value", err)
	}
	if strings.Contains(err.Error(), "secret") {
		t.Errorf("the error reveals the panic's value: %v", err)
	}
	for _, want := range []string{"job=7", "unit=request", "panic=secret", "TestGuard_RecoversLogsAndCounts"} {
		if !strings.Contains(log.String(), want) {
			t.Errorf("the log lacks %q:\n%s", want, &log)
		}
	}
	if g.Count() != 1 {
		t.Errorf("Count = %d, want 1", g.Count())
	}
}
