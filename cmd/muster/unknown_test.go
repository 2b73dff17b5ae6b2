package main

import (
	"io"
	"strings"
	"testing"
)

func TestUnknownCommand_IsAnsweredWithTheRightOne(t *testing.T) {
	for _, c := range []struct{ args, want string }{
		{"cancel 12", "use scancel"},
		{"stop 12", "use scancel"},
		{"queue --me", "use squeue"},
		{"status", "use squeue"},
		{"help submit", "use sbatch"},
		{"nodes", "use sinfo"},
		{"lgos", "did you mean muster logs?"},
		{"service lst", "did you mean muster service list?"},
		{"service cancel", "see muster service --help"},
		{"frobnicate", "see muster --help"},
	} {
		app := newApp()
		app.Writer = io.Discard
		if err := run(t.Context(), app, strings.Fields("muster "+c.args)); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("muster %s: got %v, want an error with %q", c.args, err, c.want)
		}
	}
}
