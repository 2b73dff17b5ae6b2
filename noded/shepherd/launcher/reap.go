package launcher

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"sync"

	"golang.org/x/sys/unix"

	"muster/internal/clock"
	"muster/noded/shepherd"
)

// reaper waits for processes through their pidfds. Waiting for any child would steal the ptrace
// stops of an SSH login, and the status of a child whose launch has failed.
type reaper struct {
	epoll  int      // epoll instance that watches the pidfds
	file   *os.File // wraps epoll so that the runtime poller waits instead of a thread
	onExit func(shepherd.Exit)

	mu    sync.Mutex
	procs map[int32]watchedProc // by pidfd
}

type watchedProc struct {
	key          shepherd.Key
	pid          int
	inheritedKB  uint64 // see child.inheritedKB
	wrapperError *shepherd.WrapperErrorFile
}

// newReaper returns a reaper that calls onExit with each exit record.
func newReaper(onExit func(shepherd.Exit)) (*reaper, error) {
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("epoll: %w", err)
	}
	if err := unix.SetNonblock(fd, true); err != nil {
		return nil, errors.Join(fmt.Errorf("epoll: %w", err), unix.Close(fd))
	}
	return &reaper{epoll: fd, file: os.NewFile(uintptr(fd), "epoll"), onExit: onExit, procs: map[int32]watchedProc{}}, nil
}

// watch registers a process for reaping. pidfd must stay open until its exit is reported.
func (r *reaper) watch(w watchedProc, pidfd int) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.procs[int32(pidfd)] = w
	ev := unix.EpollEvent{Events: unix.EPOLLIN, Fd: int32(pidfd)}
	if err := unix.EpollCtl(r.epoll, unix.EPOLL_CTL_ADD, pidfd, &ev); err != nil {
		delete(r.procs, int32(pidfd))
		return fmt.Errorf("watch process %d: %w", w.pid, err)
	}
	return nil
}

// run reaps processes until ctx is canceled.
func (r *reaper) run(ctx context.Context) {
	stop := context.AfterFunc(ctx, func() { r.file.Close() })
	defer stop()
	conn, err := r.file.SyscallConn()
	if err != nil {
		panic(fmt.Sprintf("wait for processes: %v", err)) // cannot happen for our own descriptor
	}
	events := make([]unix.EpollEvent, 64)
	for {
		var n int
		var waitErr error
		err := conn.Read(func(fd uintptr) bool {
			n, waitErr = unix.EpollWait(int(fd), events, 0)
			return n > 0 || waitErr != nil && waitErr != unix.EINTR
		})
		if ctx.Err() != nil {
			return
		}
		if err := errors.Join(err, waitErr); err != nil {
			panic(fmt.Sprintf("wait for processes: %v", err))
		}
		for _, ev := range events[:max(n, 0)] {
			r.reap(ev.Fd)
		}
	}
}

// reap collects the exit record of the process that pidfd refers to.
func (r *reaper) reap(pidfd int32) {
	r.mu.Lock()
	w, ok := r.procs[pidfd]
	delete(r.procs, pidfd)
	r.mu.Unlock()
	if !ok {
		return
	}
	unix.EpollCtl(r.epoll, unix.EPOLL_CTL_DEL, int(pidfd), nil)
	r.wait(w)
}

// readIOBytes returns the bytes that a process and its reaped children have read and written. Like
// Slurm, it counts files, pipes and sockets alike (rchar and wchar in proc_pid_io(5)). For an
// exited process the counters are available until it is reaped.
func readIOBytes(pid int) (read, written uint64) {
	text, err := readKernelFile("/proc/"+strconv.Itoa(pid)+"/io", make([]byte, 512))
	if err != nil {
		return 0, 0 // no kernel support, or the shepherd is not root
	}
	fmt.Sscanf(string(text), "rchar: %d\nwchar: %d\n", &read, &written)
	return read, written
}

// ownPeakKB returns kb, the kernel's peak RSS for the process, or 0 if that only reflects the
// shepherd's memory, which the process shared until its exec.
func (w watchedProc) ownPeakKB(kb uint64) uint64 {
	const growthKB = 512 // the shepherd may grow between the child's getrusage and its exec
	if kb <= w.inheritedKB+growthKB {
		return 0
	}
	return kb
}

// wait blocks until a process has exited, reaps it and reports its exit record.
func (r *reaper) wait(w watchedProc) {
	k, pid := w.key, w.pid
	var ws unix.WaitStatus
	var ru unix.Rusage
	read, written := readIOBytes(pid)
	for {
		_, err := unix.Wait4(pid, &ws, 0, &ru)
		if err == unix.EINTR {
			continue
		}
		if err != nil {
			// Nothing else reaps our children, so the status is lost. An unknown status must never
			// count as success.
			r.onExit(shepherd.Exit{Key: k, PID: pid, Signal: uint32(unix.SIGKILL), EndMS: clock.MonotonicMS(), WrapperError: w.wrapperError.Take()})
			return
		}
		break
	}
	e := shepherd.Exit{
		Key: k, PID: pid, EndMS: clock.MonotonicMS(), WrapperError: w.wrapperError.Take(),
		UserUS:   uint64(ru.Utime.Nano() / 1000),
		SystemUS: uint64(ru.Stime.Nano() / 1000),
		MaxRSSKB: w.ownPeakKB(uint64(ru.Maxrss)), ReadKB: read >> 10, WrittenKB: written >> 10,
	}
	if ws.Signaled() {
		e.Signal = uint32(ws.Signal())
	} else {
		e.Status = uint32(ws.ExitStatus())
	}
	r.onExit(e)
}
