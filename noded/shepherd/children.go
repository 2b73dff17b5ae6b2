package shepherd

import (
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// SuperviseWord is the first argument of this program when it is to run a task and wait for all
// its descendants (srun --wait-for-children).
const SuperviseWord = "supervise"

// When the supervisor waits for descendants: its second argument.
const (
	waitAlways    = "always"
	waitOnSuccess = "on-success"
)

// Supervise changes a spec so that program, which is this one, runs the task and ends with its last
// descendant; with failFast, at once if the task fails.
func (s *Spec) Supervise(program string, failFast bool) {
	if s.Path != program { // Become searches PATH, and reports a failure as for any task
		s.Args = Becoming(program, nil, s.Args)
	}
	mode := waitAlways
	if failFast {
		mode = waitOnSuccess
	}
	s.Path = program
	s.Args = append([]string{program, SuperviseWord, mode}, s.Args...)
	s.Search = false
}

// Supervisor is that program. It runs as the user, and ends the way the task did.
func Supervisor(args []string) (code int) {
	if len(args) < 2 {
		fmt.Fprintln(os.Stderr, "muster-shepherd: want: supervise always|on-success PROGRAM [ARGUMENT...]; the node daemon calls it so")
		return 2
	}
	signals := make(chan os.Signal, 16)
	signal.Notify(signals) // caught, not ignored: the task would inherit that
	var task int
	err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
	if err == nil {
		task, err = syscall.ForkExec(args[1], args[1:], &syscall.ProcAttr{Env: os.Environ(), Files: []uintptr{0, 1, 2}})
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "slurmstepd: error: --wait-for-children: %s\n", describe(err))
		return 1
	}
	os.Stdin.Close()
	go forward(signals, task)
	status := reapAll(task, args[0] == waitOnSuccess)
	if status.Signaled() {
		dieOf(status.Signal())
		return 128 + int(status.Signal())
	}
	return status.ExitStatus()
}

// forward passes signals to the task's own process group, if it has made one. Otherwise it is in
// ours, and has got them already.
func forward(signals <-chan os.Signal, task int) {
	for sig := range signals {
		if sig != unix.SIGCHLD && sig != unix.SIGURG { // the latter is the Go runtime's
			unix.Kill(-task, sig.(syscall.Signal))
		}
	}
}

// reapAll waits until no child is left, and returns the status of the task.
func reapAll(task int, failFast bool) (status unix.WaitStatus) {
	for {
		var ws unix.WaitStatus
		pid, err := unix.Wait4(-1, &ws, 0, nil)
		if pid == task {
			status = ws
			task = 0
		}
		if err != nil && err != unix.EINTR || failFast && status != 0 {
			return status
		}
	}
}

// dieOf ends this process by a signal, past the Go runtime's handler and without a core file.
func dieOf(sig unix.Signal) {
	const sigsetBytes = 8
	var defaultAction [4]uint64 // struct sigaction with SIG_DFL
	unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0)
	unix.RawSyscall6(unix.SYS_RT_SIGACTION, uintptr(sig), uintptr(unsafe.Pointer(&defaultAction)), 0, sigsetBytes, 0, 0)
	unix.Tgkill(os.Getpid(), unix.Gettid(), sig)
}
