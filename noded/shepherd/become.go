package shepherd

import (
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
)

// BecomeWord is the first argument of this program when it is to run prologs of a
// task and then become the task.
const BecomeWord = "become"

// prologOutput is the most that is read of what a prolog says, in bytes.
const prologOutput = 1 << 20

// Becoming is the command line by which program, which is this one, runs prologs
// and then becomes the task, with the same process number. The names of the
// prologs are for messages.
func Becoming(program string, prologs []Prolog, args []string) []string {
	out := []string{program, BecomeWord}
	for _, p := range prologs {
		out = append(out, p.Name+"="+p.Path)
	}
	return append(append(out, "--"), args...)
}

// Prolog is a program that runs before a task, as its user.
type Prolog struct{ Name, Path string }

// Become runs the prologs that its arguments name, each with what those before it
// have left of the environment, and then the task's program in place of this one.
// It returns only where that did not come to be, with the exit code.
func Become(args []string) (code int) {
	at := slices.Index(args, "--")
	if at < 0 || at+1 == len(args) {
		fmt.Fprintln(os.Stderr, "muster-shepherd: want: become NAME=PROLOG... -- PROGRAM [ARGUMENT...]; the node daemon calls it so")
		return 2
	}
	env := setVariable(os.Environ(), PIDVariable, strconv.Itoa(os.Getpid())) // it may be that of a supervisor
	for _, p := range args[:at] {
		name, path, _ := strings.Cut(p, "=")
		if status := runProlog(path, &env); status != 0 {
			fmt.Fprintf(os.Stderr, "slurmstepd: error: %s failed status=%d\n", name, status)
			return status
		}
	}
	command := args[at+1:]
	var err error = unix.ENOENT
	path, found := search(command[0], []byte(strings.Join(env, "\x00")))
	if found {
		err = syscall.Exec(path, command, env)
	}
	what := path
	if name, ok := interpreter(path); ok && errors.Is(err, unix.ENOENT) {
		what = "bad interpreter(" + name + ")"
	}
	if what == "" {
		what = command[0]
	}
	fmt.Fprintf(os.Stderr, "slurmstepd: error: execve(): %s: %s\n", what, describe(err))
	var no unix.Errno
	if errors.As(err, &no) {
		return int(no)
	}
	return 1
}

// runProlog runs one prolog and does with env and the task's standard output what
// it says (slurm.conf(5), TaskProlog). Its own standard error is that of the task.
func runProlog(path string, env *[]string) (status int) {
	if !strings.Contains(path, "/") {
		path = "./" + path
	}
	said := &capture.Head{Max: prologOutput}
	cmd := exec.Command(path)
	cmd.Args = []string{filepath.Clean(path)}
	cmd.Env = setVariable(*env, "SLURM_SCRIPT_CONTEXT", "prolog_task")
	cmd.Stdout = said
	cmd.Stderr = os.Stderr
	cmd.WaitDelay = time.Second // what it left behind may hold its output open
	err := cmd.Run()
	var ended *exec.ExitError
	switch {
	case err == nil, errors.Is(err, exec.ErrWaitDelay):
	case errors.As(err, &ended) && ended.Exited():
		status = ended.ExitCode()
	case errors.As(err, &ended):
		fmt.Fprintf(os.Stderr, "slurmstepd: error: %s: %v\n", path, err)
		return 1
	default:
		fmt.Fprintf(os.Stderr, "slurmstepd: error: run_command: task_prolog can not be executed (%s) %s\n", path, describe(err))
		return 1
	}
	*env = obey(said.Bytes, *env, os.Stdout)
	return status
}

// obey does what the lines of a prolog say: export NAME=value, unset NAME, print
// text. Other lines are for nobody.
func obey(said []byte, env []string, out io.Writer) []string {
	for line := range strings.Lines(string(said)) {
		word, rest, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		rest = strings.TrimLeft(rest, " \t")
		switch word {
		case "print":
			fmt.Fprintln(out, rest)
		case "export":
			name, value, ok := strings.Cut(rest, "=")
			name = strings.TrimRight(name, " \t")
			if ok && name != "" {
				env = setVariable(env, name, value)
			}
		case "unset":
			name := strings.TrimRight(rest, " \t")
			env = slices.DeleteFunc(slices.Clone(env), func(e string) bool { return name != "" && strings.HasPrefix(e, name+"=") })
		}
	}
	return env
}

// setVariable is the environment with one variable set.
func setVariable(env []string, name, value string) []string {
	out := slices.DeleteFunc(slices.Clone(env), func(e string) bool { return strings.HasPrefix(e, name+"=") })
	return append(out, name+"="+value)
}
