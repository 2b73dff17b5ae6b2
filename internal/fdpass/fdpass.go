// Package fdpass passes file descriptors along with the data on a Unix socket (unix(7),
// SCM_RIGHTS).
package fdpass

import (
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"
)

// Write writes all of b, attaching f to the first byte unless f is nil. The caller keeps f open.
func Write(c *net.UnixConn, b []byte, f *os.File) error {
	if f != nil {
		raw, err := f.SyscallConn() // f.Fd would switch the file to blocking mode for all its users
		if err != nil {
			return err
		}
		var n int
		var sent error
		err = raw.Control(func(fd uintptr) { n, _, sent = c.WriteMsgUnix(b, syscall.UnixRights(int(fd)), nil) })
		if err := errors.Join(err, sent); err != nil {
			return err
		}
		b = b[n:]
	}
	_, err := c.Write(b)
	return err
}

// Reader reads from a Unix socket and queues the files that arrive. It is not safe for concurrent
// use.
type Reader struct {
	c     *net.UnixConn
	files []*os.File
}

// NewReader returns a Reader for c.
func NewReader(c *net.UnixConn) *Reader { return &Reader{c: c} }

// Read implements io.Reader.
func (r *Reader) Read(p []byte) (int, error) {
	rights := make([]byte, syscall.CmsgSpace(4*16))
	n, size, _, _, err := r.c.ReadMsgUnix(p, rights)
	if size > 0 {
		err = errors.Join(err, r.queueFiles(rights[:size]))
	}
	return max(n, 0), err // ReadMsgUnix returns -1 with some errors, which io.Reader forbids
}

// queueFiles queues the files of a control message.
func (r *Reader) queueFiles(b []byte) error {
	list, err := syscall.ParseSocketControlMessage(b)
	if err != nil {
		return fmt.Errorf("parse socket control message: %w", err)
	}
	for i := range list {
		fds, err := syscall.ParseUnixRights(&list[i])
		if err != nil {
			return fmt.Errorf("parse passed file descriptors: %w", err)
		}
		for _, fd := range fds {
			r.files = append(r.files, os.NewFile(uintptr(fd), "passed"))
		}
	}
	return nil
}

// File dequeues the next received file, or returns nil. A message's file is available once its
// first byte has been read.
func (r *Reader) File() *os.File {
	if len(r.files) == 0 {
		return nil
	}
	f := r.files[0]
	r.files = r.files[1:]
	return f
}

// Listener dequeues the next received file as a listening Unix socket.
func (r *Reader) Listener() (*net.UnixListener, error) {
	f := r.File()
	if f == nil {
		return nil, errors.New("the message has no socket attached")
	}
	defer f.Close()
	l, err := net.FileListener(f)
	if err != nil {
		return nil, fmt.Errorf("listen on the passed socket: %w", err)
	}
	ul, ok := l.(*net.UnixListener)
	if !ok {
		l.Close()
		return nil, errors.New("the passed socket is not a Unix socket")
	}
	ul.SetUnlinkOnClose(false)
	return ul, nil
}
