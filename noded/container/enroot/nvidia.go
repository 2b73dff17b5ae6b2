package enroot

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"muster/noded/container"
)

// forwardedVariable is set for NVIDIA's enroot, in case that is really a script that runs this program.
const forwardedVariable = "MUSTER_ENROOT_FORWARDED"

// nvidiaCommand returns a command that runs NVIDIA's enroot, or nil if that is not in PATH.
func nvidiaCommand(args ...string) *exec.Cmd {
	if os.Getenv(forwardedVariable) != "" {
		return nil
	}
	for _, dir := range filepath.SplitList(os.Getenv("PATH")) {
		path := filepath.Join(dir, Program)
		if _, err := exec.LookPath(path); err != nil || !filepath.IsAbs(path) {
			continue
		}
		if target, err := filepath.EvalSymlinks(path); err == nil && filepath.Base(target) != container.Program {
			cmd := exec.Command(path, args...)
			cmd.Env = append(os.Environ(), forwardedVariable+"=1")
			return cmd
		}
	}
	return nil
}

// forwardOr replaces this process with NVIDIA's enroot. If that is not installed, it returns otherwise.
func forwardOr(args []string, otherwise error) error {
	cmd := nvidiaCommand(args...)
	if cmd == nil {
		return otherwise
	}
	return fmt.Errorf("run %s: %w", cmd.Path, syscall.Exec(cmd.Path, cmd.Args, cmd.Env))
}
