package progress

import (
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"testing"
	"time"

	"muster/noded/container"
)

func TestParseMessage(t *testing.T) {
	for text, want := range map[string]string{
		"WATCHDOG=1":                  "true - 0s",
		"STATUS=loading\nREADY=1\n":   "true - 0s",
		"WATCHDOG=trigger":            "false - 0s",
		"":                            "false - 0s",
		"EXTEND_TIMEOUT_USEC=2500000": "false 2.5s 0s",
		"EXTEND_TIMEOUT_USEC=18446744073709551615": "false 8760h0m0s 0s",
		"EXTEND_TIMEOUT_USEC=-1":                   "false - 0s",
		"STEP_SECONDS=0.25":                        "true - 250ms",
		"STEP_SECONDS=NaN":                         "false - 0s",
	} {
		m := parseMessage(text)
		extension := "-"
		if m.extension != nil {
			extension = m.extension.String()
		}
		if got := fmt.Sprint(m.isProgress, " ", extension, " ", m.step); got != want {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}

func TestClock(t *testing.T) {
	var c Clock
	now := time.Unix(1000, 0)
	run := func(d time.Duration, paused bool) {
		for end := now.Add(d); now.Before(end); {
			now = now.Add(TickInterval)
			c.Tick(now, paused)
		}
	}
	check := func(when string, idle, extension time.Duration, hasFirst bool) {
		t.Helper()
		if s := c.status(now); s.Idle != idle || s.Extension != extension || s.First.IsZero() == hasFirst {
			t.Errorf("%s: got %+v, want idle %s, extension %s, first progress %t", when, s, idle, extension, hasFirst)
		}
	}
	c.Tick(now, false)
	run(5*time.Second, false)
	check("at startup", 5*time.Second, 0, false)
	c.Record(now)
	c.Extend(now.Add(10 * time.Second))
	run(3*time.Second, false)
	check("after progress", 3*time.Second, 7*time.Second, true)
	run(time.Minute, true)
	run(TickInterval, false)
	check("after a pause", 0, 7*time.Second-TickInterval, true)
	if got := c.status(now).Running; got != 8*time.Second {
		t.Errorf("ran for %s apart from the pause, want 8s", got)
	}
	now = now.Add(time.Hour)
	c.Tick(now, false)
	check("after the daemon was stopped", 0, 0, true)
	run(time.Second, false)
	c.advance(now, 0)
	check("without a recovery", time.Second, 0, true)
	c.advance(now, 1)
	check("after a recovery", 0, 0, false)
}

func TestWatch_ExtensionSurvivesRestart(t *testing.T) {
	steps := make(chan time.Duration, 1)
	cfg := Config{Socket: filepath.Join(t.TempDir(), "s"), CountsMessages: true, OnStepTime: func(d time.Duration) { steps <- d }, Log: slog.New(slog.DiscardHandler)}
	w, err := Start(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	conn, err := net.Dial("unixgram", RelayPath(cfg.Socket))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	conn.Write(nil)
	conn.Write([]byte("EXTEND_TIMEOUT_USEC=3600000000\nSTEP_SECONDS=2"))
	if got := <-steps; got != 2*time.Second {
		t.Errorf("got a step of %s, want 2s", got)
	}
	if w.Status(time.Now(), 0).First.IsZero() {
		t.Error("the message did not count as progress")
	}
	next, err := Start(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	if got := next.Status(time.Now(), 0).Extension; got < 50*time.Minute {
		t.Errorf("got an extension of %s after a restart, want almost an hour", got)
	}
}

func TestWatch_ImagePullDelaysStartupWithoutEndingIt(t *testing.T) {
	w := &Watch{cfg: Config{CountsOutput: true}}
	w.Clock.Tick(time.Now().Add(-time.Hour), false)
	for _, tt := range []struct {
		output           string
		isIdle, hasFirst bool
	}{
		{"slurmstepd: error: notice\n", true, false},
		{container.Program + ": pulling image ubuntu\n", false, false},
		{"step 1\n", false, true},
	} {
		w.RecordOutput([]byte(tt.output))
		if s := w.Status(time.Now(), 0); (s.Idle >= time.Hour) != tt.isIdle || s.First.IsZero() == tt.hasFirst {
			t.Errorf("after %q: got %+v, want idle %t, first progress %t", tt.output, s, tt.isIdle, tt.hasFirst)
		}
	}
}
