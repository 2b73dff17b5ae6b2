package cmdline

import (
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"golang.org/x/sys/unix"
)

// RunAsInit does the work of a container's first process. It runs this program again as a child with the same
// arguments, passes signals on to it, and reaps orphans until the child ends. It returns the child's exit status, or
// 128 plus the signal that killed it.
//
// One process cannot do both: waiting for any child would take exit statuses away from os/exec.
func RunAsInit() (status int, err error) {
	signals := make(chan os.Signal, 16)
	signal.Notify(signals, unix.SIGHUP, unix.SIGINT, unix.SIGQUIT, unix.SIGTERM, unix.SIGUSR1, unix.SIGUSR2, unix.SIGWINCH)
	child, err := startSelf()
	if err != nil {
		return 0, fmt.Errorf("start a child of process 1: %w", err)
	}
	go func() { // ends with the process
		for s := range signals {
			_ = child.Signal(s) // fails only once the child has ended
		}
	}()
	for {
		var ws unix.WaitStatus
		pid, err := unix.Wait4(-1, &ws, unix.WUNTRACED, nil)
		switch {
		case errors.Is(err, unix.EINTR):
		case err != nil:
			return 0, fmt.Errorf("wait for process %d: %w", child.Pid, err)
		case pid != child.Pid:
		case ws.Exited():
			return ws.ExitStatus(), nil
		case ws.Signaled():
			return 128 + int(ws.Signal()), nil
		case ws.StopSignal() == unix.SIGTSTP: // Ctrl-Z, with no shell above to resume it
			_ = unix.Kill(-pid, unix.SIGCONT)
		}
	}
}

// startSelf gives the child its own process group, and the terminal, so that it gets each Ctrl-C once.
func startSelf() (*os.Process, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	sys := &syscall.SysProcAttr{Setpgid: true}
	if tty, err := os.Open("/dev/tty"); err == nil {
		defer tty.Close()
		if group, err := unix.IoctlGetInt(int(tty.Fd()), unix.TIOCGPGRP); err == nil && group == unix.Getpgrp() {
			sys.Foreground, sys.Ctty = true, int(tty.Fd())
		}
	}
	return os.StartProcess(self, os.Args, &os.ProcAttr{Files: []*os.File{os.Stdin, os.Stdout, os.Stderr}, Sys: sys})
}
