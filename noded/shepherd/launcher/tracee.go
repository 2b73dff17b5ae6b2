package launcher

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

// tracee is a stopped, ptraced process into which system calls can be injected. A system call
// instruction is written at its program counter and its registers are set for each call; restore
// undoes both.
type tracee struct {
	pid            int
	pendingSignals []unix.Signal // signals intercepted during injection
	regs           registers     // original registers
	text           []byte        // original code at the program counter
}

// errForeignArch is returned for a process whose architecture does not support injection.
var errForeignArch = errors.New("the program is not built for this machine's native architecture")

// newTracee saves the state of a stopped process and prepares it for injection.
func newTracee(pid int) (*tracee, error) {
	t := &tracee{pid: pid, text: make([]byte, len(syscallInstruction))}
	if err := getRegisters(pid, &t.regs); err != nil {
		return nil, fmt.Errorf("get registers of process %d: %w", pid, err)
	}
	if !isNative(&t.regs) {
		return nil, errForeignArch
	}
	if _, err := unix.PtracePeekText(pid, programCounter(&t.regs), t.text); err != nil {
		return nil, fmt.Errorf("read code of process %d: %w", pid, err)
	}
	if _, err := unix.PtracePokeText(pid, programCounter(&t.regs), syscallInstruction); err != nil {
		return nil, fmt.Errorf("patch code of process %d: %w", pid, err)
	}
	return t, nil
}

// restore restores the original code and registers and redelivers intercepted signals. A process
// that cannot be restored is killed, because the caller's next step is to detach and let it run.
func (t *tracee) restore() {
	_, err := unix.PtracePokeText(t.pid, programCounter(&t.regs), t.text)
	if err := errors.Join(err, setRegisters(t.pid, &t.regs)); err != nil {
		unix.Kill(t.pid, unix.SIGKILL)
	}
	for _, sig := range t.pendingSignals {
		unix.Kill(t.pid, sig)
	}
}

// call injects a system call and returns its error.
func (t *tracee) call(number uint64, args ...uint64) error {
	_, err := t.callResult(number, args...)
	return err
}

// callResult injects a system call and returns its result and error.
func (t *tracee) callResult(number uint64, args ...uint64) (uint64, error) {
	r := t.regs
	setSyscall(&r, number, args)
	if err := setRegisters(t.pid, &r); err != nil {
		return 0, fmt.Errorf("set registers of process %d: %w", t.pid, err)
	}
	for {
		if err := unix.PtraceSingleStep(t.pid); err != nil {
			return 0, fmt.Errorf("single-step process %d: %w", t.pid, err)
		}
		s, err := waitForStop(t.pid)
		if err != nil {
			return 0, err
		}
		if s.isEventStop {
			continue
		}
		if s.signal == unix.SIGTRAP {
			break
		}
		t.pendingSignals = append(t.pendingSignals, s.signal) // arrived before the step
	}
	if err := getRegisters(t.pid, &r); err != nil {
		return 0, fmt.Errorf("get registers of process %d: %w", t.pid, err)
	}
	if code := int64(syscallResult(&r)); code < 0 && code > -4096 {
		return 0, unix.Errno(-code)
	}
	return syscallResult(&r), nil
}

// stopReason describes why a traced process stopped.
type stopReason struct {
	signal      unix.Signal
	isEventStop bool // PTRACE_INTERRUPT or a job control stop; no signal to deliver
}

// waitForStop waits until a traced process stops, and returns the reason.
func waitForStop(pid int) (stopReason, error) {
	var ws unix.WaitStatus
	for {
		_, err := unix.Wait4(pid, &ws, 0, nil)
		if err == nil {
			break
		}
		if err != unix.EINTR {
			return stopReason{}, fmt.Errorf("wait for process %d: %w", pid, err)
		}
	}
	if !ws.Stopped() {
		return stopReason{}, fmt.Errorf("process %d has exited", pid)
	}
	return stopReason{signal: ws.StopSignal(), isEventStop: ws>>16 == unix.PTRACE_EVENT_STOP}, nil
}

// open makes the process open a file for reading, and returns its descriptor. Unlike pidfd_getfd(2), that needs no recent
// kernel, and container runtimes allow it. The path briefly replaces the top of the stopped process's stack.
func (t *tracee) open(path string) (fd uint64, err error) {
	name, at := append([]byte(path), 0), stackPointer(&t.regs)
	saved := make([]byte, len(name))
	if _, err := unix.PtracePeekData(t.pid, at, saved); err != nil {
		return 0, fmt.Errorf("read the stack: %w", err)
	}
	defer func() {
		if _, restoreErr := unix.PtracePokeData(t.pid, at, saved); restoreErr != nil {
			unix.Kill(t.pid, unix.SIGKILL) // it cannot continue
			err = errors.Join(err, restoreErr)
		}
	}()
	if _, err := unix.PtracePokeData(t.pid, at, name); err != nil {
		return 0, fmt.Errorf("write to the stack: %w", err)
	}
	const ignoredDir = 0 // the path is absolute
	return t.callResult(unix.SYS_OPENAT, ignoredDir, uint64(at), unix.O_RDONLY|unix.O_CLOEXEC, 0)
}
