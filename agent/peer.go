package agent

import (
	"cmp"
	"net"
	"os"

	"golang.org/x/sys/unix"

	"muster/internal/fdpass"
)

// Listener accepts the connections of the commands on a host.
type Listener interface {
	Accept() (ClientConn, error)
	Close() error
}

// ClientConn is the connection of one command.
type ClientConn interface {
	net.Conn
	// Credentials identifies the command, as of the time it connected.
	Credentials() (Credentials, error)
}

// Credentials identify a local process.
type Credentials struct {
	UID, GID uint32
	PID      int32
}

// unixListener is a Listener whose clients the kernel identifies.
type unixListener struct{ socket *net.UnixListener }

func (l unixListener) Accept() (ClientConn, error) {
	conn, err := l.socket.AcceptUnix()
	if err != nil {
		return nil, err
	}
	return unixConn{fdpass.Untrusted{UnixConn: conn}}, nil
}

func (l unixListener) Close() error { return fdpass.CloseUntrusted(l.socket) }

type unixConn struct{ fdpass.Untrusted }

// Credentials reads SO_PEERCRED (unix(7)).
func (c unixConn) Credentials() (Credentials, error) {
	raw, err := c.SyscallConn()
	if err != nil {
		return Credentials{}, err
	}
	var cred *unix.Ucred
	var sockErr error
	err = raw.Control(func(fd uintptr) { cred, sockErr = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) })
	if err := cmp.Or(err, os.NewSyscallError("SO_PEERCRED", sockErr)); err != nil {
		return Credentials{}, err
	}
	return Credentials{UID: cred.Uid, GID: cred.Gid, PID: cred.Pid}, nil
}
