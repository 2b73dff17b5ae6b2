package shepherd

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"
)

// A shell stands for the shepherd: the moment before an exec can't be hit at will.
func TestAChildStoppedBeforeItsExecIsKilled(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	parent := exec.CommandContext(ctx, "bash", "-c", `bash -c 'kill -STOP $$' & (kill -STOP $BASHPID); kill -CONT $!; wait $!`)
	if err := parent.Start(); err != nil {
		t.Fatal(err)
	}
	c, dir := serve(t)
	if err := os.WriteFile(filepath.Join(dir, PIDFile), []byte(strconv.Itoa(parent.Process.Pid)), 0o600); err != nil {
		t.Fatal(err)
	}
	s := spec("/", 1, "true")
	s.Stdout = os.DevNull
	c.Launch(s) // whose answer is not read
	if err := parent.Wait(); err != nil {
		t.Errorf("want the child killed that has made no exec, and the other left alone: %v", err)
	}
}
