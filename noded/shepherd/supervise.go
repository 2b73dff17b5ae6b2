package shepherd

import (
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"golang.org/x/sys/unix"

	"muster/internal/process"
	"muster/internal/strerror"
)

// SuperviseCommand is the muster-shepherd subcommand that runs a task and waits for all its
// descendants (srun --wait-for-children).
const SuperviseCommand = "supervise"

// Values of the supervisor's mode argument, which says when it waits for descendants.
const (
	waitAlways    = "always"
	waitOnSuccess = "on-success"
)

// Supervise rewrites s to run the task under a supervisor that exits with the task's last
// descendant or, if failFast is set, as soon as the task fails. program is the path of
// muster-shepherd.
func (s *Spec) Supervise(program string, failFast bool) {
	if s.Path != program && !s.IsWrapped { // TaskPrologCommand searches PATH and reports exec errors as usual
		s.Args = TaskPrologArgs(program, nil, s.Args)
	}
	mode := waitAlways
	if failFast {
		mode = waitOnSuccess
	}
	s.Path = program
	s.Args = append([]string{program, SuperviseCommand, mode}, s.Args...)
	s.SearchPath = false
	s.IsWrapped = true
}

// SuperviseMain implements SuperviseCommand. It runs as the user and exits with the task's exit
// code or signal.
func SuperviseMain(args []string) (code int) {
	if len(args) < 2 {
		fmt.Fprintln(os.Stderr, "muster-shepherd: usage: supervise always|on-success PROGRAM [ARGUMENT...] (internal to the node daemon)")
		return 2
	}
	signals := make(chan os.Signal, 16)
	signal.Notify(signals) // catch rather than ignore: the task would inherit SIG_IGN
	var task int
	err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
	if err == nil {
		task, err = syscall.ForkExec(args[1], args[1:], &syscall.ProcAttr{Env: os.Environ(), Files: []uintptr{0, 1, 2}})
	}
	if err != nil {
		PrintWrapperError("slurmstepd: error: --wait-for-children: %s", strerror.Text(err))
		return 1
	}
	os.Stdin.Close()
	go forwardSignals(signals, task)
	status := reapAll(task, args[0] == waitOnSuccess)
	if status.Signaled() {
		process.Raise(status.Signal())
		return 128 + int(status.Signal())
	}
	return status.ExitStatus()
}

// forwardSignals relays signals to the task's process group, if it has created one. Otherwise the
// task is in the supervisor's group and has already received them.
func forwardSignals(signals <-chan os.Signal, task int) {
	for sig := range signals {
		if sig != unix.SIGCHLD && sig != unix.SIGURG { // SIGURG belongs to the Go runtime
			unix.Kill(-task, sig.(syscall.Signal))
		}
	}
}

// reapAll waits until no children remain, or until the task fails if failFast is set, and returns
// the task's wait status.
func reapAll(task int, failFast bool) (status unix.WaitStatus) {
	for {
		var ws unix.WaitStatus
		pid, err := unix.Wait4(-1, &ws, 0, nil)
		if pid == task {
			status = ws
			task = 0
		}
		noChildren := err != nil && err != unix.EINTR
		if noChildren || failFast && status != 0 {
			return status
		}
	}
}
