package noded

import (
	"os"
	"testing"
)

func TestIsHostStopping(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(dir+"/systemctl", []byte("#!/bin/sh\necho $STATE\nexit 1\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir)
	for state, want := range map[string]bool{"stopping": true, "degraded": false} {
		t.Setenv("STATE", state)
		if got := isHostStopping(); got != want {
			t.Errorf("state %s: got %t, want %t", state, got, want)
		}
	}
}
