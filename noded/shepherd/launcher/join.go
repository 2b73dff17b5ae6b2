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
	join := func(t *thread) { respond(t.join(e)) }
	if err := s.threads.submit(&work{uid: e.UID, attempt: e.Key, run: join}); err != nil {
		respond(err)
	}
}

// join moves a login into the namespaces of an attempt.
func (t *thread) join(e *shepherd.JoinRequest) error {
	s := &shepherd.Spec{Key: e.Key, UID: e.UID, GID: e.GID, Groups: e.Groups, MountNamespace: e.MountNamespace}
	ns, err := t.openNamespace(s)
	if ns == nil {
		return err
	}
	defer ns.close()
	view, err := t.startView(s)
	if err == nil {
		err = t.enterNamespace(s, ns)
	}
	if err == nil {
		err = t.showOwnFiles(s, ns, func(string) {})
	}
	if err == nil {
		err = t.enterView(s, view)
	}
	t.resetIdentity()
	t.pool.namespaces.leave()
	if err != nil {
		return err
	}
	return moveToNamespace(e.PID, ns.views)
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

// moveToNamespace moves a process into namespaces. Only the process itself can call
// setns, so it is stopped, made to execute the system calls, and resumed where it was.
func moveToNamespace(pid int, v views) (err error) {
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
	enter := func(fd int) error {
		if fd < 0 {
			return nil
		}
		remoteFD, err := t.open(fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), fd))
		if err != nil {
			return fmt.Errorf("pass namespace to process %d: %w", pid, err)
		}
		defer t.call(unix.SYS_CLOSE, remoteFD, 0, 0, 0)
		if err := t.call(unix.SYS_SETNS, remoteFD, 0, 0, 0); err != nil {
			return fmt.Errorf("move process %d into the job's namespace: %w", pid, err)
		}
		return nil
	}
	return errors.Join(enter(v.ipc), enter(v.mounts))
}
