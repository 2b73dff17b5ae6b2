package postmortem

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestExamine_GivesUpOnStuckHelper(t *testing.T) {
	program := filepath.Join(t.TempDir(), "helper")
	if err := os.WriteFile(program, []byte("#!/bin/sh\nexec /bin/sleep 600\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	processes := make([]Process, 2)
	processes[0].AddFile("/stalled/job.out", 0, MaxTailBytes, false)
	processes[1].AddFile(os.DevNull, 0, MaxTailBytes, false)
	for i := range processes {
		processes[i].IsStopped = true
	}
	e := &Examiner{Program: program, Log: slog.New(slog.DiscardHandler)}
	start := time.Now()
	findings := e.Examine(t.Context(), 7, User{}, processes)
	if elapsed := time.Since(start); !findings[0].IsUnread || findings[1].IsUnread || elapsed > time.Minute {
		t.Errorf("got %+v after %s, want only the first to be unread", findings, elapsed)
	}
}

func TestRedirectsErrors(t *testing.T) {
	path := filepath.Join(t.TempDir(), "script")
	for script, want := range map[string]bool{
		"train > train.log 2>&1": true, "train 2>> /data/$ID.err": true, "train &> log": true, "train >& log": true,
		"train > train.log": false, "train 2>&1 | tee log": false, "rm x 2> /dev/null": false, "rm x >/dev/null 2>&1": false,
		"# train 2> log": false, "echo x >&2": false, "exec 2> >(tee log)": false,
	} {
		if err := os.WriteFile(path, []byte("#!/bin/bash\n"+script+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := redirectsErrors([]byte(path)); got != want {
			t.Errorf("%s: got %t", script, got)
		}
	}
}
