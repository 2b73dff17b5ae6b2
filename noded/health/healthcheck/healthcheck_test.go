package healthcheck

import (
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"muster/health"
)

func TestRunner(t *testing.T) {
	dir := t.TempDir()
	program := filepath.Join(dir, "check")
	script := "#!/bin/sh\ncd " + dir + "\nmkdir lock || touch overlap\necho $SLURMD_NODENAME >name\n" +
		"sleep 0.05\nrmdir lock\ntest -e hang && sleep 600\nexit 1\n"
	if err := os.WriteFile(program, []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	var findings []health.Finding
	r := &Runner{Host: Host{Node: "n7"}, Log: slog.New(slog.DiscardHandler), Report: func(f []health.Finding) { findings = f }}
	r.Configure(program, time.Minute)
	var runs sync.WaitGroup
	for range 5 {
		runs.Go(func() { r.Run(t.Context()) })
	}
	runs.Wait()
	if _, err := os.Stat(filepath.Join(dir, "overlap")); err == nil {
		t.Error("two runs overlapped")
	}
	if name, err := os.ReadFile(filepath.Join(dir, "name")); string(name) != "n7\n" {
		t.Errorf("the program got the node name %q (%v), want n7", name, err)
	}
	if len(findings) != 0 {
		t.Errorf("a failing program caused findings: %+v", findings)
	}

	if err := os.WriteFile(filepath.Join(dir, "hang"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	r.Configure(program, 100*time.Millisecond)
	r.Run(t.Context())
	if len(findings) != 1 || findings[0].Check != health.CheckProbeHang {
		t.Errorf("a hanging program caused %+v, want one probe-hang", findings)
	}
	r.Configure("", time.Minute)
	if len(findings) != 0 {
		t.Errorf("findings remain without a program: %+v", findings)
	}
}
