package test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// By default, systemd gives up after five starts, which take under a second.
func TestUnitsKeepRestarting(t *testing.T) {
	paths, err := filepath.Glob("../packaging/systemd/*.service")
	if len(paths) == 0 {
		t.Fatalf("found no units: %v", err)
	}
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		unit, service, _ := strings.Cut(string(text), "[Service]")
		persists := strings.Contains(unit, "\nStartLimitIntervalSec=0\n") && strings.Contains(service, "\nRestartSec=")
		if strings.Contains(service, "\nRestart=") && !persists {
			t.Errorf("%s needs StartLimitIntervalSec=0 and RestartSec", path)
		}
	}
}
