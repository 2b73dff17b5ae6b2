package templates

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// run returns the output and status of a script that finds only the given program, which prints "started".
func run(t *testing.T, script, program string, env ...string) (string, int) {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, program), []byte("#!/bin/sh\necho started\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("bash", "-c", script)
	cmd.Env = append(env, "PATH="+dir)
	out, _ := cmd.CombinedOutput()
	return string(out), cmd.ProcessState.ExitCode()
}

func TestBuiltin_SaysHowToGetMissingProgram(t *testing.T) {
	for _, template := range All(nil) {
		if out, status := run(t, template.Script, "other"); status != 127 || !strings.Contains(out, "command not found; install it with") {
			t.Errorf("%s: got status %d and %q", template.Name, status, out)
		}
	}
}

func TestBuiltin_WithoutPasswordNeedsPrivatePort(t *testing.T) {
	for program, script := range map[string]string{"code-server": editor, "tensorboard": tensorboard} {
		for value, wantsStart := range map[string]bool{"1": true, "0": false, "": false} {
			out, status := run(t, script, program, "MUSTER_PORT_PRIVATE="+value)
			if strings.Contains(out, "started") != wantsStart || (status == 0) != wantsStart {
				t.Errorf("%s with %q: got status %d and %q", program, value, status, out)
			}
		}
	}
}
