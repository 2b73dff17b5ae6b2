package sandbox

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"muster/internal/fdpass"
	"muster/noded/container/cdi"
)

// socketName is the name of the monitor's socket in the container's directory.
const socketName = "monitor.sock"

// request is the single byte that a client sends to a monitor.
type request byte

const (
	requestEnter request = iota + 1 // a task asks for the namespaces
	requestShare                    // another step asks for the namespaces and the root of a named container
	requestStop                     // answered with the monitor's process ID instead of a reply
)

// reply is a JSON message from a monitor. Any number of notices precede the final reply.
type reply struct {
	Notice string `json:",omitempty"` // a line for the user
	Failed bool   `json:",omitempty"`
	Error  string `json:",omitempty"` // with Failed; "" if another task reports the failure
	// Instance arrives with one descriptor for each of its namespaces and, for requestShare, one for its
	// root.
	Instance *instance `json:",omitempty"`
}

// instance is a running container.
type instance struct {
	Attempt  string // the attempt that created it
	Settings settings
	Env      []string // the image's environment, as the entrypoint left it
	WorkDir  string
	Edits    *cdi.Edits
	// Namespaces are named as the options of nsenter(1).
	Namespaces []string

	namespaceFiles []*os.File // parallel to Namespaces
}

// sendReply sends r after the given files, each of which travels with a byte of JSON white space.
func sendReply(conn *net.UnixConn, r *reply, files ...*os.File) error {
	for _, f := range files {
		if err := fdpass.Write(conn, []byte{' '}, f); err != nil {
			return err
		}
	}
	return json.NewEncoder(conn).Encode(r)
}

// errMonitorExited is returned if a monitor closes the connection without a final reply.
var errMonitorExited = errors.New("the container's monitor process was killed; if the step ran out of memory, request more with --mem")

// errReported is a failure that another task of the node has already printed.
var errReported = errors.New("the container failed to start")

// call sends requestEnter or requestShare, and returns the instance and, for requestShare, its root mount.
// It passes notices to notify.
func call(conn *net.UnixConn, req request, notify func(string)) (inst *instance, root *os.File, err error) {
	if _, err := conn.Write([]byte{byte(req)}); err != nil {
		return nil, nil, errMonitorExited
	}
	in := fdpass.NewReader(conn)
	decoder := json.NewDecoder(in)
	for {
		var r reply
		err := decoder.Decode(&r)
		switch {
		case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, unix.ECONNRESET):
			return nil, nil, errMonitorExited
		case err != nil:
			return nil, nil, fmt.Errorf("read from the container's monitor: %w", err)
		case r.Notice != "":
			notify(r.Notice)
			continue
		case r.Failed && r.Error == "":
			return nil, nil, errReported
		case r.Failed:
			return nil, nil, errors.New(r.Error)
		case r.Instance == nil:
			return nil, nil, errors.New("the container's monitor sent an empty reply")
		}
		for range r.Instance.Namespaces {
			f := in.File()
			if f == nil {
				return nil, nil, errors.New("did not receive the container's namespaces; check the limit on open files (ulimit -n)")
			}
			r.Instance.namespaceFiles = append(r.Instance.namespaceFiles, f)
		}
		return r.Instance, in.File(), nil
	}
}

// listen creates a socket, which is not removed when the listener is closed.
func listen(path string) (listener *net.UnixListener, err error) {
	err = withShortPath(path, func(addr *net.UnixAddr) error {
		listener, err = net.ListenUnix("unix", addr)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("create socket %s: %w", path, err)
	}
	listener.SetUnlinkOnClose(false)
	return listener, nil
}

// dial connects to a monitor's socket. It returns errMonitorExited if nothing listens there.
func dial(path string) (conn *net.UnixConn, err error) {
	err = withShortPath(path, func(addr *net.UnixAddr) error {
		conn, err = net.DialUnix("unix", nil, addr)
		return err
	})
	if errors.Is(err, unix.ECONNREFUSED) {
		return nil, errMonitorExited
	}
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", path, err)
	}
	return conn, nil
}

// withShortPath calls f with an address for path that fits the 108 bytes of a Unix socket address.
func withShortPath(path string, f func(*net.UnixAddr) error) error {
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer dir.Close()
	return f(&net.UnixAddr{Net: "unix", Name: filepath.Join(fdPath(dir), filepath.Base(path))})
}

// fdPath returns a path that refers to an open file of this process.
func fdPath(f *os.File) string { return fmt.Sprintf("/proc/self/fd/%d", f.Fd()) }
