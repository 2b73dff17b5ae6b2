package launcher

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"muster/internal/capture"
	"muster/internal/strerror"
	"muster/noded/shepherd"
)

// maxPrologOutput bounds how much of a prolog's output is read, in bytes.
const maxPrologOutput = 1 << 20

// TaskPrologMain implements TaskPrologCommand. It runs the prologs named in args, each with the
// environment left by the previous ones, and then execs the task. It returns only on failure, with
// an exit code.
func TaskPrologMain(args []string) (code int) {
	prologs, command := shepherd.ParseTaskPrologs(args)
	if len(command) == 0 {
		fmt.Fprintln(os.Stderr, "muster-shepherd: usage: become NAME=PROLOG... -- PROGRAM [ARGUMENT...] (internal to the node daemon)")
		return 2
	}
	env, status := RunTaskPrologs(prologs, os.Environ())
	if status != 0 {
		return status
	}
	shepherd.HideWrapperErrorFile()
	return Exec(command, env)
}

// RunTaskPrologs runs the prologs for a task that this process is about to become, and returns the environment that they
// leave. If one fails, it prints Slurm's message and returns the prolog's exit status.
func RunTaskPrologs(prologs []shepherd.Prolog, env []string) (updated []string, status int) {
	env = setEnv(env, shepherd.PIDVariable, strconv.Itoa(os.Getpid())) // the inherited value may be a supervisor's PID
	tempDir := func() string { return lookupEnv("TMPDIR", []byte(strings.Join(env, "\x00"))) }
	inherited := tempDir()
	for _, p := range prologs {
		if status := runProlog(p.Path, &env); status != 0 {
			shepherd.PrintWrapperError("slurmstepd: error: %s failed status=%d", p.Name, status)
			return nil, status
		}
	}
	if dir := tempDir(); dir != inherited && filepath.IsAbs(dir) {
		// The site's prolog may have created it in the node's /tmp. If this fails, the task's programs say so.
		os.MkdirAll(dir, 0o700)
	}
	return env, 0
}

// Exec replaces this process with command, which it looks up in the PATH of env. If that fails, it prints
// Slurm's message and returns Slurm's exit code.
func Exec(command, env []string) (code int) {
	var err error = unix.ENOENT
	path, found := searchPath(command[0], []byte(strings.Join(env, "\x00")))
	if found {
		err = syscall.Exec(path, command, env)
	}
	head := readProgramHead(path)
	if err == unix.ENOEXEC && head.isPlainScript() {
		err = syscall.Exec(shell, shellArgs(path, command), env)
	}
	fmt.Fprint(os.Stderr, head.execErrorText(cmp.Or(path, command[0]), err))
	var errno unix.Errno
	if errors.As(err, &errno) {
		return int(errno)
	}
	return 1
}

// runProlog runs one prolog, applies its output to env and to the task's stdout (slurm.conf(5),
// TaskProlog), and returns its exit status. The prolog shares the task's stderr.
func runProlog(path string, env *[]string) (exitCode int) {
	if !strings.Contains(path, "/") {
		path = "./" + path
	}
	output := &capture.Head{Max: maxPrologOutput}
	cmd := exec.Command(path)
	cmd.Args = []string{filepath.Clean(path)}
	cmd.Env = setEnv(*env, "SLURM_SCRIPT_CONTEXT", "prolog_task")
	cmd.Stdout = output
	cmd.Stderr = os.Stderr
	cmd.WaitDelay = time.Second // leftover children may hold the output pipe open
	err := cmd.Run()
	var exitErr *exec.ExitError
	switch {
	case err == nil, errors.Is(err, exec.ErrWaitDelay):
	case errors.As(err, &exitErr) && exitErr.Exited():
		exitCode = exitErr.ExitCode()
	case errors.As(err, &exitErr):
		shepherd.PrintWrapperError("slurmstepd: error: %s: %v", path, err)
		return 1
	default:
		shepherd.PrintWrapperError("slurmstepd: error: run_command: task_prolog can not be executed (%s) %s", path, strerror.Text(err))
		return 1
	}
	*env = applyPrologOutput(output.Bytes, *env, os.Stdout)
	return exitCode
}

// applyPrologOutput executes the directives in a prolog's output ("export NAME=value", "unset
// NAME" and "print text") and returns the updated environment. Other lines are ignored.
func applyPrologOutput(output []byte, env []string, out io.Writer) []string {
	for line := range strings.Lines(string(output)) {
		directive, rest, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		rest = strings.TrimLeft(rest, " \t")
		switch directive {
		case "print":
			fmt.Fprintln(out, rest)
		case "export":
			name, value, ok := strings.Cut(rest, "=")
			name = strings.TrimRight(name, " \t")
			if ok && name != "" {
				env = setEnv(env, name, value)
			}
		case "unset":
			name := strings.TrimRight(rest, " \t")
			env = slices.DeleteFunc(slices.Clone(env), func(e string) bool { return name != "" && strings.HasPrefix(e, name+"=") })
		}
	}
	return env
}

// setEnv returns a copy of env with one variable set.
func setEnv(env []string, name, value string) []string {
	out := slices.DeleteFunc(slices.Clone(env), func(e string) bool { return strings.HasPrefix(e, name+"=") })
	return append(out, name+"="+value)
}
