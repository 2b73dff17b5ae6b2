package sandbox

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"muster/noded/container"
	"muster/noded/shepherd"
)

// Files inside a container that hold the results of its entrypoint.
const (
	entrypointLog    = runtimeDir + "/entrypoint.log"
	entrypointReport = runtimeDir + "/entrypoint.env" // the working directory and the environment, separated by NUL
)

// maxEntrypointLogBytes bounds the output of an entrypoint that is shown to the user.
const maxEntrypointLogBytes = 64 << 10

// runEntrypoint runs the image's entrypoint on a thread inside the container. As with pyxis, it runs once
// for each node, with a placeholder as its command. The tasks then get the environment and working
// directory that the placeholder had.
func (inst *instance) runEntrypoint(ctx context.Context, spec *container.Spec, entrypoint []string, notify func(string)) error {
	if len(entrypoint) == 0 {
		return nil
	}
	if err := unix.Prctl(unix.PR_CAP_AMBIENT, unix.PR_CAP_AMBIENT_CLEAR_ALL, 0, 0, 0); err != nil {
		return fmt.Errorf("drop capabilities: %w", err)
	}
	if needsFakeRoot(spec) {
		if err := fakeRoot(); err != nil {
			return err
		}
	}
	// The output goes to a file, because a daemon that the entrypoint starts would keep a pipe open.
	log, err := os.Create(entrypointLog)
	if err != nil {
		return err
	}
	defer log.Close()
	// The shepherd's launcher searches the container's PATH and explains why a program cannot be run.
	placeholder := []string{filepath.Join(container.BinDir, container.Program), ReportEnvCommand}
	args := shepherd.TaskPrologArgs(filepath.Join(container.BinDir, shepherdProgram), nil, slices.Concat(entrypoint, placeholder))
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Env = inst.Edits.ApplyEnv(entrypointEnv(inst.Env, os.Environ(), spec.Options.Env))
	cmd.Dir = inst.WorkDir
	cmd.Stdout = log
	cmd.Stderr = log
	runErr := cmd.Run()

	report, reportErr := os.ReadFile(entrypointReport)
	if spec.Options.EntrypointLog || runErr != nil || reportErr != nil {
		output := make([]byte, maxEntrypointLogBytes)
		n, _ := log.ReadAt(output, 0)
		for line := range strings.Lines(string(output[:n])) {
			notify(strings.TrimSuffix(line, "\n"))
		}
	}
	if runErr != nil {
		return fmt.Errorf("entrypoint %q: %w; omit --container-entrypoint to skip it", entrypoint, runErr)
	}
	if reportErr != nil {
		return fmt.Errorf("entrypoint %q did not run its arguments as a command; omit --container-entrypoint and give the entrypoint to srun as the program", entrypoint)
	}
	fields := strings.Split(string(report), "\x00")
	inst.WorkDir = fields[0]
	jobEnv := os.Environ()
	inst.Env = slices.DeleteFunc(fields[1:], func(entry string) bool { // each task has its own job variables
		return isJobEntry(entry) && slices.Contains(jobEnv, entry)
	})
	return nil
}

// ReportEnv is the placeholder command of an entrypoint.
func ReportEnv() error {
	dir, err := os.Getwd()
	if err != nil {
		return err
	}
	fields := append([]string{dir}, os.Environ()...)
	return os.WriteFile(entrypointReport, []byte(strings.Join(fields, "\x00")), 0o600)
}
