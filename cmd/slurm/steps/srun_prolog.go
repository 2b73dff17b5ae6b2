package steps

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"muster/api"
	"muster/internal/strerror"
	"muster/slurm"
	"muster/slurm/env"
)

// Modes for access(2).
const (
	accessRead    = 4 // R_OK
	accessExecute = 1 // X_OK
)

// runHook runs a prolog or epilog program on srun's host as the calling user, with the step's
// command line as its arguments (see srun(1)), and returns its exit code. It returns 0 if path is
// empty or "none", or if the program is not accessible, which is only reported.
func (s *stepRunner) runHook(path, context string, environ []string) int {
	if path == "" || strings.EqualFold(path, "none") {
		return 0
	}
	in := s.cmd.In
	if !filepath.IsAbs(path) {
		path = filepath.Join(in.Dir, path)
	}
	if err := syscall.Access(path, accessRead|accessExecute); err != nil {
		fmt.Fprintf(in.Stderr, "%s: Access denied for %s: %s\n", in.Name, path, strerror.Text(err))
		return 0
	}
	if in.Env(api.TaskEnvironmentVariable) != "" { // of environ, only the variables that srun has added are for this host
		environ = slices.DeleteFunc(slices.Clone(environ), func(entry string) bool { return !strings.HasPrefix(entry, "SLURM_") })
		environ = slurm.SplitEnvironment(env.Merge(in.Environ, append(environ, api.TaskEnvironmentVariable+"=")))
	}
	cmd := exec.Command(path, s.cmd.args...)
	cmd.Dir = in.Dir
	cmd.Stdin = os.Stdin
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	cmd.Env = slurm.SplitEnvironment(env.Merge(slices.Concat(environ, s.jobVariables()), []string{
		fmt.Sprintf("SLURM_JOB_ID=%d", s.grant.Job), fmt.Sprintf("SLURM_STEP_ID=%d", s.grant.Step), fmt.Sprintf("SLURM_NTASKS=%d", s.grant.Tasks),
		"SLURM_SCRIPT_CONTEXT=" + context,
	}))
	err := cmd.Run()
	var exitErr *exec.ExitError
	switch {
	case err == nil:
		return 0
	case errors.As(err, &exitErr) && exitErr.Exited():
		return exitErr.ExitCode()
	case errors.As(err, &exitErr):
		in.Errorf("script did not exit normally")
		return 1
	}
	in.Errorf("%s: %v", path, err)
	return 127
}

// runWithHooks calls tasks between the prolog and the epilog, which come from --prolog and
// --epilog or the cluster's configuration. If the prolog fails, no task starts. The epilog always
// runs and does not affect the exit code.
func (s *stepRunner) runWithHooks(environ []string, tasks func() int) int {
	stepOpts := &s.cmd.opts.Step
	code := 1
	if rc := s.runHook(cmp.Or(stepOpts.Prolog, s.grant.Prolog), "prolog_srun", environ); rc != 0 {
		s.abortLaunch(fmt.Errorf("srun prolog failed rc = %d. Aborting step.", rc)) //lint:ignore ST1005 Slurm's text
	} else {
		code = tasks()
	}
	if rc := s.runHook(cmp.Or(stepOpts.Epilog, s.grant.Epilog), "epilog_srun", environ); rc != 0 {
		s.cmd.In.Errorf("srun epilog failed status=%d", rc)
	}
	return code
}
