package endpoint

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"

	"golang.org/x/sys/unix"

	"muster/internal/portowner"
	"muster/job"
)

// jobConn is a connection to a job's socket or port.
type jobConn interface {
	net.Conn
	SetReadBuffer(bytes int) error
	SetWriteBuffer(bytes int) error
}

// dialer connects to the server of an attempt. It is safe for concurrent use.
type dialer struct {
	socket string // the user controls the last element of this path, and no other
	uid    uint32 // as which the job runs
	port   *portowner.Dialer
}

// Dial connects to the socket if something listens there, and to the port otherwise. Errors are as for portowner.Dialer.
func (d *dialer) Dial(ctx context.Context) (jobConn, error) {
	conn, err := d.dialSocket(ctx)
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, unix.ECONNREFUSED):
		return d.port.Dial(ctx)
	case err != nil:
		return nil, fmt.Errorf("$%s: %w", job.SocketVariable, err)
	}
	return conn, nil
}

// dialSocket connects only to a socket of the user. The path could be a link to a daemon that trusts root, and can change
// at any time, so it is resolved once.
func (d *dialer) dialSocket(ctx context.Context) (*net.UnixConn, error) {
	fd, err := unix.Open(d.socket, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	defer unix.Close(fd)
	var file unix.Stat_t
	if err := unix.Fstat(fd, &file); err != nil {
		return nil, err
	}
	if file.Mode&unix.S_IFMT != unix.S_IFSOCK || file.Uid != d.uid {
		return nil, portowner.ErrForeign
	}
	conn, err := new(net.Dialer).DialUnix(ctx, "unix", nil, &net.UnixAddr{Net: "unix", Name: fmt.Sprint("/proc/self/fd/", fd)})
	if err != nil {
		return nil, err
	}
	if err := checkListener(conn, d.uid); err != nil { // a daemon may have given the file of its socket to the user
		conn.Close()
		return nil, err
	}
	return conn, nil
}

// checkListener returns portowner.ErrForeign unless the server of conn began to listen as the given user.
func checkListener(conn *net.UnixConn, uid uint32) error {
	raw, err := conn.SyscallConn()
	if err != nil {
		return err
	}
	var peer *unix.Ucred
	controlErr := raw.Control(func(fd uintptr) { peer, err = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) })
	if err := errors.Join(controlErr, err); err != nil {
		return err
	}
	if peer.Uid != uid {
		return portowner.ErrForeign
	}
	return nil
}
