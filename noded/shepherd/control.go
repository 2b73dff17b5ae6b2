package shepherd

import (
	"fmt"
	"net"
	"os"
	"path/filepath"

	"muster/internal/owneddir"

	"golang.org/x/sys/unix"
)

// ControlFD is the descriptor on which a process talks to noded (see Spec.ControlSocket).
const ControlFD = 3

// ListenControl creates the control socket for one process. Only the user running noded and the
// shepherd can connect, so all traffic on it comes from that process or from one it passed the
// descriptor to.
func ListenControl(name string) (*net.UnixListener, error) {
	var l *net.UnixListener
	err := withShortPath(filepath.Dir(name), func(dir string) error {
		short := filepath.Join(dir, filepath.Base(name))
		var err error
		l, err = net.ListenUnix("unix", &net.UnixAddr{Name: short, Net: "unix"})
		if err != nil {
			return err
		}
		l.SetUnlinkOnClose(false) // the short path may refer to something else by then
		return os.Chmod(short, 0o600)
	})
	if err != nil {
		return nil, fmt.Errorf("create control socket: %w", err)
	}
	return l, nil
}

// DialControl connects to a socket created by ListenControl.
func DialControl(name string) (*net.UnixConn, error) {
	fd, err := DialControlFD(name)
	if err != nil {
		return nil, err
	}
	f := os.NewFile(uintptr(fd), name)
	defer f.Close()
	c, err := net.FileConn(f)
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", name, err)
	}
	return c.(*net.UnixConn), nil
}

// DialControlFD connects to a control socket and returns the descriptor, or -1 if name is "".
func DialControlFD(name string) (int, error) {
	if name == "" {
		return -1, nil
	}
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err == nil {
		err = withShortPath(filepath.Dir(name), func(dir string) error {
			return unix.Connect(fd, &unix.SockaddrUnix{Name: filepath.Join(dir, filepath.Base(name))})
		})
		if err != nil {
			unix.Close(fd)
		}
	}
	if err != nil {
		return -1, fmt.Errorf("connect to control socket %s: %w", name, err)
	}
	return fd, nil
}

// ListenDatagrams replaces the file at path with a datagram socket to which only the given user can
// write.
func ListenDatagrams(path string, uid int) (*net.UnixConn, error) {
	if err := owneddir.Check(filepath.Dir(path)); err != nil {
		return nil, err
	}
	os.Remove(path) // if that fails, so does the bind
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		return nil, err
	}
	err = os.Chmod(path, 0o600)
	if err == nil && os.Geteuid() == 0 {
		err = os.Chown(path, uid, -1)
	}
	if err != nil {
		conn.Close()
		return nil, fmt.Errorf("restrict access to socket: %w", err)
	}
	return conn, nil
}
