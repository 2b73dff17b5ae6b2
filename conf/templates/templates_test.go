package templates

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// run returns the output and status of a script that finds only the given program and python3, which print their arguments.
func run(t *testing.T, script, program string, env ...string) (string, int) {
	t.Helper()
	dir := t.TempDir()
	for _, name := range []string{program, "python3"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\necho $*\n"), 0o755); err != nil {
			t.Fatal(err)
		}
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

func TestBuiltin_WithoutPasswordListensOnSocket(t *testing.T) {
	for program, script := range map[string]string{"code-server": editor, "tensorboard": tensorboard} {
		out, status := run(t, script, program, "MUSTER_PORT=24000", "MUSTER_HTTP_SOCKET=/private/socket")
		if status != 0 || !strings.Contains(out, "/private/socket") || strings.Contains(out, "24000") {
			t.Errorf("%s: got status %d and %q", program, status, out)
		}
		if out, status := run(t, script, program, "MUSTER_PORT=24000"); status == 0 {
			t.Errorf("%s without a socket: got %q", program, out)
		}
	}
}

func TestEditor_EndsWhenIdleUnlessTheUserDeclines(t *testing.T) {
	script := strings.Replace(editor, "exec code-server", `exec code-server "idle=$CODE_SERVER_IDLE_TIMEOUT_SECONDS;"`, 1)
	for variable, want := range map[string]string{"OTHER=": "idle=7200;", "CODE_SERVER_IDLE_TIMEOUT_SECONDS=": "idle=;"} {
		if out, _ := run(t, script, "code-server", "MUSTER_HTTP_SOCKET=/socket", variable); !strings.Contains(out, want) {
			t.Errorf("%s: got %q, want %s", variable, out, want)
		}
	}
}
