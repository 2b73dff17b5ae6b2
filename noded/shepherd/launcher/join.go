package launcher

import (
	"errors"
	"fmt"
	"os"

	"muster/noded/shepherd"

	"golang.org/x/sys/unix"
)

// joinNamespace handles a JoinRequest on a launch thread, because all ptrace calls must come from
// one thread.
func (s *Server) joinNamespace(e *shepherd.JoinRequest) {
	respond := func(err error) {
		done := &shepherd.JoinResult{PID: e.PID}
		if err != nil {
			done.Err = err.Error()
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.sendLocked(&shepherd.Event{Joined: done})
	}
	join := func(t *thread) {
		nsFD, err := t.pool.namespaces.open(&shepherd.Spec{Key: e.Key, UID: e.UID, GID: e.GID, MountNamespace: e.MountNamespace})
		if err == nil && nsFD >= 0 {
			defer unix.Close(nsFD)
			err = moveToNamespace(e.PID, nsFD)
		}
		respond(err)
	}
	if err := s.threads.submit(&work{uid: e.UID, attempt: e.Key, run: join}); err != nil {
		respond(err)
	}
}

// waitForInterrupt waits until a process stops after PTRACE_INTERRUPT. Signals that arrive first
// are delivered to it.
func waitForInterrupt(pid int) error {
	for {
		s, err := waitForStop(pid)
		if err != nil || s.isEventStop {
			return err
		}
		if err := unix.PtraceCont(pid, int(s.signal)); err != nil {
			return fmt.Errorf("continue process %d: %w", pid, err)
		}
	}
}

// moveToNamespace moves a process into the mount namespace nsFD. Only the process itself can call
// setns, so it is stopped, made to execute the system calls, and resumed where it was.
func moveToNamespace(pid, nsFD int) (err error) {
	if err := unix.PtraceSeize(pid); err != nil {
		return fmt.Errorf("trace process %d: %w", pid, err)
	}
	if err := unix.PtraceInterrupt(pid); err != nil {
		return fmt.Errorf("stop process %d: %w", pid, err)
	}
	if err := waitForInterrupt(pid); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, unix.PtraceDetach(pid)) }()
	t, err := newTracee(pid)
	if err != nil {
		return err
	}
	defer t.restore()
	// The process fetches the namespace descriptor from the shepherd through a pidfd.
	pidfd, err := t.callResult(unix.SYS_PIDFD_OPEN, uint64(os.Getpid()), 0, 0, 0)
	if err != nil {
		return fmt.Errorf("open shepherd pidfd in process %d: %w", pid, err)
	}
	defer t.call(unix.SYS_CLOSE, pidfd, 0, 0, 0)
	remoteFD, err := t.callResult(unix.SYS_PIDFD_GETFD, pidfd, uint64(nsFD), 0, 0)
	if err != nil {
		return fmt.Errorf("pass mount namespace to process %d: %w", pid, err)
	}
	defer t.call(unix.SYS_CLOSE, remoteFD, 0, 0, 0)
	if err := t.call(unix.SYS_SETNS, remoteFD, unix.CLONE_NEWNS, 0, 0); err != nil {
		return fmt.Errorf("move process %d into the job's mount namespace: %w", pid, err)
	}
	return nil
}
