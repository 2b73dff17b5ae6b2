package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"muster/internal/keyring"
	"muster/test/framework/cluster"
)

// Staging, image pulls and the readers of output are started by noded itself, through these subcommands.
func TestHelpers_LeaveTheDaemonsSession(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("keyctl"); err != nil || os.Getuid() != 0 || !keyring.IsAvailable() {
		t.Skip("needs root, keyrings and the package keyutils")
	}
	const script = `keyctl add user of-daemon secret @s
$SHEPHERD as-user 1234 1234 -- sh -c 'keyctl show; true </dev/tty || echo no terminal'; true`
	cmd := exec.Command("keyctl", "session", "-", "script", "-qec", script, os.DevNull)
	cmd.Dir = "/"
	cmd.Env = append(os.Environ(), "SHELL=/bin/sh", "SHEPHERD="+filepath.Join(cluster.BinDir(t), "muster-shepherd"))
	out, err := cmd.CombinedOutput()
	if text := string(out); err != nil || strings.Contains(text, "of-daemon") || !strings.Contains(text, "_uid.1234") || !strings.Contains(text, "no terminal") {
		t.Errorf("want only the user's keyring, and no terminal; got %v:\n%s", err, out)
	}
}
