package history

import (
	"os"
	"path/filepath"
	"testing"
)

func TestTrimmableThrough(t *testing.T) {
	for _, c := range []struct {
		name         string
		voters       int
		own, waiting uint64
		others       map[string]uint64
		want         uint64
	}{
		{"single controller", 1, 7, 7, nil, 7},
		{"all connected", 3, 9, 9, map[string]uint64{"c2": 5, "c3": 7}, 5},
		{"one has not reported yet", 3, 9, 9, map[string]uint64{"c2": 0, "c3": 7}, 0},
		{"one disconnected, small backlog", 3, 9, 9, map[string]uint64{"c2": 8}, 0},
		{"one disconnected, large backlog", 3, 30_000, maxOutboxBacklog, map[string]uint64{"c2": 29_000}, 29_000},
		{"no majority", 3, 30_000, maxOutboxBacklog, nil, 0},
		{"half is no majority", 4, 30_000, maxOutboxBacklog, map[string]uint64{"c2": 29_000}, 0},
	} {
		l := newPeerProgress()
		for name, n := range c.others {
			l.Report(name, n)
		}
		if got := l.trimmableThrough(c.voters, c.own, c.waiting); got != c.want {
			t.Errorf("%s: got %d, want %d", c.name, got, c.want)
		}
	}
}

// A failure would make the leader deliver the same jobs again.
func TestRunProgram_BackgroundProcessIsNoFailure(t *testing.T) {
	program := filepath.Join(t.TempDir(), "program")
	if err := os.WriteFile(program, []byte("#!/bin/sh\ncat >$0.out\nsleep 3 &\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := runProgram(t.Context(), program, []byte("job\n")); err != nil {
		t.Error(err)
	}
	if got, err := os.ReadFile(program + ".out"); string(got) != "job\n" {
		t.Errorf("the program received %q (%v)", got, err)
	}
}

func TestTrimmableThrough_LeavesStalledMinorityBehind(t *testing.T) {
	const last = 10 + maxPeerLag + 1
	for _, c := range []struct{ c2, c3, want uint64 }{{last, 11, 11}, {last, 10, last}, {10, 10, 0}} {
		p := newPeerProgress()
		p.Report("c2", c.c2)
		p.Report("c3", c.c3)
		if got := p.trimmableThrough(3, last, last-10); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}
