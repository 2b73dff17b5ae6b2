package launcher

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"muster/noded/shepherd"
)

// A shell stands in for the shepherd, because the window before a real exec cannot be hit
// reliably.
func TestWatchdog_KillsStoppedFork(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	parent := exec.CommandContext(ctx, "bash", "-c", `bash -c 'kill -STOP $$' & (kill -STOP $BASHPID); kill -CONT $!; wait $!`)
	if err := parent.Start(); err != nil {
		t.Fatal(err)
	}
	c, dir := serve(t)
	if err := os.WriteFile(filepath.Join(dir, shepherd.PIDFile), []byte(strconv.Itoa(parent.Process.Pid)), 0o600); err != nil {
		t.Fatal(err)
	}
	s := newSpec("/", 1, "true")
	s.Stdout = os.DevNull
	c.Launch(s) // the response is never read
	if err := parent.Wait(); err != nil {
		t.Errorf("want only the child that has not called exec to be killed: %v", err)
	}
}
