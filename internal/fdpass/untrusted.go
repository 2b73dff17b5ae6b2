package fdpass

import (
	"io"
	"net"
	"os"
	"runtime"
	"sync"
	"syscall"
	"time"
)

// Untrusted is a connection to a process that may send descriptors unasked. The kernel closes these
// in the thread that reads or closes the connection, and closing a TCP socket with SO_LINGER blocks
// for as long as its creator chooses. Read and Close of Untrusted cut that wait short.
type Untrusted struct{ *net.UnixConn }

// Read implements io.Reader. It returns io.EOF for an empty datagram too.
func (c Untrusted) Read(p []byte) (n int, err error) {
	raw, err := c.SyscallConn()
	if err != nil || len(p) == 0 {
		return 0, err
	}
	var readErr error
	err = raw.Read(func(fd uintptr) bool {
		withoutLinger(func() { n, readErr = syscall.Read(int(fd), p) })
		return readErr != syscall.EAGAIN
	})
	switch {
	case err != nil:
		return 0, err
	case readErr != nil:
		return 0, os.NewSyscallError("read", readErr)
	case n == 0:
		return 0, io.EOF
	}
	return n, nil
}

// Close implements io.Closer.
func (c Untrusted) Close() error { return CloseUntrusted(c.UnixConn) }

// Socket is a connection, a listener or the file of either.
type Socket interface {
	syscall.Conn
	io.Closer
}

// CloseUntrusted closes a socket that may hold unread descriptors; see Untrusted.
func CloseUntrusted(s Socket) (err error) {
	// Go closes a descriptor in whichever goroutine uses it last. The copy keeps that one from
	// releasing the socket.
	duplicate := -1
	if raw, err := s.SyscallConn(); err == nil {
		raw.Control(func(fd uintptr) {
			if next, _, errno := syscall.Syscall(syscall.SYS_FCNTL, fd, syscall.F_DUPFD_CLOEXEC, 0); errno == 0 {
				duplicate = int(next)
			}
		})
	}
	withoutLinger(func() {
		err = s.Close()
		if duplicate >= 0 {
			syscall.Close(duplicate)
		}
	})
	return err
}

// lingerLimit is how long a call may block before it is interrupted.
const lingerLimit = 5 * time.Millisecond

// withoutLinger calls f, which makes nonblocking system calls. Any signal ends a lingering close, so
// it sends f's thread SIGURG, which the Go runtime ignores, until f returns.
func withoutLinger(f func()) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	thread := syscall.Gettid()
	var mu sync.Mutex
	var timer *time.Timer // nil once f has returned
	mu.Lock()
	timer = time.AfterFunc(lingerLimit, func() {
		mu.Lock()
		defer mu.Unlock()
		if timer != nil {
			syscall.Tgkill(syscall.Getpid(), thread, syscall.SIGURG)
			timer.Reset(lingerLimit)
		}
	})
	mu.Unlock()
	f()
	mu.Lock()
	defer mu.Unlock()
	timer.Stop()
	timer = nil
}
