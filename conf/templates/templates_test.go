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

// Another user could create /tmp/.tensorboard-info or /tmp/node-compile-cache first.
func TestBuiltin_AvoidsFixedNamesInTmp(t *testing.T) {
	for _, c := range []struct{ script, command, program, want string }{
		{tensorboard, `exec "${python[@]}"`, "tensorboard", "TMPDIR=/private\n"},
		{editor, "exec code-server", "code-server", "NODE_DISABLE_COMPILE_CACHE=1\n"},
		{jupyter, "jupyter-lab --no-browser", "jupyter-lab", "NODE_DISABLE_COMPILE_CACHE=1\n"},
	} {
		script := "PATH=$PATH:/usr/bin:/bin\n" + strings.Replace(c.script, c.command, "env\n"+c.command, 1)
		if out, _ := run(t, script, c.program, "TMPDIR=/tmp", "MUSTER_HTTP_SOCKET=/private/socket"); !strings.Contains(out, c.want) {
			t.Errorf("%s: got %q, want %q", c.program, out, c.want)
		}
	}
}

// A job that is submitted from a notebook would load its configuration from whoever creates the directory on its node.
func TestJupyter_KeepsItsDirectoryFromKernelsEnvironment(t *testing.T) {
	python, err := exec.LookPath("python3")
	if err != nil {
		t.Skip("requires python3")
	}
	const server = `
import glob, os, runpy, sys
from unittest.mock import Mock
sys.modules["jupyter_server"] = sys.modules["jupyter_server.serverapp"] = Mock()
for path in glob.glob(os.environ["JUPYTER_CONFIG_PATH"].split(":")[-1] + "/*.py"):
    runpy.run_path(path, {"c": Mock()})
os.system("env")`
	script := "PATH=$PATH:/usr/bin:/bin\n" + strings.Replace(jupyter, "jupyter-lab --no-browser", python+` -c "$SERVER"`, 1)
	out, _ := run(t, script, "jupyter-lab", "SERVER="+server, "JUPYTER_CONFIG_PATH=/own", "MUSTER_HTTP_SOCKET=/socket")
	if !strings.Contains(out, "JUPYTER_CONFIG_PATH=/own\n") || strings.Contains(out, "/tmp/jupyter.") {
		t.Errorf("got the environment %q, want only the user's own JUPYTER_CONFIG_PATH", out)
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
