package api

import (
	"io"
	"os"
	"syscall"
	"time"
)

// Conn is a connection to an agent. It is the part of net.Conn that a Client needs; package net would slow down startup.
type Conn interface {
	io.ReadWriteCloser
	SetReadDeadline(time.Time) error
	SetWriteDeadline(time.Time) error
}

// socket is a Conn with timeouts.
type socket struct {
	conn                      Conn
	readTimeout, writeTimeout time.Duration // per operation; 0 means no timeout
}

// dialSocket connects to the unix socket at path within timeout. The connection waits in the Go runtime's poller.
// Blocking system calls are avoided because the runtime checks every 20 µs whether one has returned, which took a tenth
// of a command's CPU time.
func dialSocket(path string, timeout time.Duration) (Conn, error) {
	fd, err := syscall.Socket(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, os.NewSyscallError("socket", err)
	}
	if err := connect(fd, path, timeout); err != nil {
		syscall.Close(fd)
		return nil, err
	}
	return os.NewFile(uintptr(fd), path), nil
}

// connect connects fd to path within timeout and makes it non-blocking for the poller.
func connect(fd int, path string, timeout time.Duration) error {
	tv := syscall.NsecToTimeval(int64(timeout))
	if err := syscall.SetsockoptTimeval(fd, syscall.SOL_SOCKET, syscall.SO_SNDTIMEO, &tv); err != nil {
		return os.NewSyscallError("setsockopt", err)
	}
	for {
		err := syscall.Connect(fd, &syscall.SockaddrUnix{Name: path})
		if err == nil {
			return os.NewSyscallError("fcntl", syscall.SetNonblock(fd, true))
		}
		if err != syscall.EINTR {
			return err
		}
	}
}

// Read implements io.Reader. It returns os.ErrDeadlineExceeded on timeout.
func (s *socket) Read(b []byte) (int, error) {
	if err := s.conn.SetReadDeadline(deadlineAfter(s.readTimeout)); err != nil {
		return 0, err
	}
	return s.conn.Read(b)
}

// Write implements io.Writer. It returns os.ErrDeadlineExceeded on timeout.
func (s *socket) Write(b []byte) (int, error) {
	if err := s.conn.SetWriteDeadline(deadlineAfter(s.writeTimeout)); err != nil {
		return 0, err
	}
	return s.conn.Write(b)
}

// Close closes the socket.
func (s *socket) Close() error { return s.conn.Close() }

// deadlineAfter returns the time d from now, or the zero time (no deadline) if d is 0.
func deadlineAfter(d time.Duration) time.Time {
	if d == 0 {
		return time.Time{}
	}
	return time.Now().Add(d)
}
