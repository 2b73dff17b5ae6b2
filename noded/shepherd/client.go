package shepherd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
)

// socketName is the name of the shepherd's socket in noded's data directory.
const socketName = "shepherd.sock"

// PIDFile is the name of the file in noded's data directory that holds the shepherd's process ID.
const PIDFile = "shepherd.pid"

// Client is noded's end of the connection to its shepherd. Its request methods queue a message and
// do not block; results arrive through Next. Launch and Ack must be called from one goroutine.
type Client struct {
	conn *Conn
}

// Connect connects to the shepherd that serves dataDir and returns its current state. If no
// shepherd is running, the error wraps os.ErrNotExist or syscall.ECONNREFUSED.
func Connect(dataDir string) (*Client, *Welcome, error) {
	var conn net.Conn
	err := withShortPath(dataDir, func(dir string) (err error) {
		conn, err = net.Dial("unix", filepath.Join(dir, socketName))
		return err
	})
	if err != nil {
		return nil, nil, fmt.Errorf("connect to the shepherd: %w", err)
	}
	c, err := NewConn(conn.(*net.UnixConn))
	if err != nil {
		return nil, nil, fmt.Errorf("connect to the shepherd: %w", err)
	}
	cl := &Client{conn: c}
	var e Event
	if err := readFrame(c.in, &e); err != nil || e.Welcome == nil {
		cl.Close()
		return nil, nil, fmt.Errorf("no welcome message from the shepherd: %w", cmp.Or(err, errors.New("it sent another event")))
	}
	return cl, e.Welcome, nil
}

// Launch asks the shepherd to start a process. A Started or Failed event follows.
func (c *Client) Launch(s *Spec) { c.conn.Send(c.conn.steps.newLaunch(s)) }

// Signal asks the shepherd to signal a process.
func (c *Client) Signal(s *Signal) { c.conn.Send(&Request{Signal: s}) }

// WriteMessage asks the shepherd to write a message to a job's stderr.
func (c *Client) WriteMessage(n *Message) { c.conn.Send(&Request{Message: n}) }

// Ack lets the shepherd drop exit and failure records that are safely stored elsewhere. It is sent
// lazily.
func (c *Client) Ack(keys ...Key) {
	c.conn.steps.forget(keys)
	c.conn.sendLazily(&Request{Ack: keys})
}

// CloseStdin closes the shepherd's write end of a process's input pipe.
func (c *Client) CloseStdin(k Key) { c.conn.Send(&Request{CloseStdin: &k}) }

// Resize sets the size of a process's terminal.
func (c *Client) Resize(r *Resize) { c.conn.Send(&Request{Resize: r}) }

// Renew renews all leases.
func (c *Client) Renew(r *Renewal) { c.conn.Send(&Request{Renew: r}) }

// AddLease puts a running attempt under a lease. A LeaseAdded event follows.
func (c *Client) AddLease(l *AttemptLease) { c.conn.Send(&Request{AddLease: l}) }

// OpenRelay asks for a relay socket. It exists before any later launch starts.
func (c *Client) OpenRelay(r *Relay) { c.conn.Send(&Request{Relay: r}) }

// Release drops the leases, mount namespaces and sockets of attempts that have been fully cleaned up.
func (c *Client) Release(keys ...Key) { c.conn.Send(&Request{Release: keys}) }

// JoinNamespace asks the shepherd to move a process into a job's mount namespace. A Joined event
// follows.
func (c *Client) JoinNamespace(e *JoinRequest) { c.conn.Send(&Request{Join: e}) }

// Next blocks until the next event arrives. It returns io.EOF when the connection is closed.
func (c *Client) Next() (*Event, error) {
	e := new(Event)
	err := readFrame(c.conn.in, e)
	if errors.Is(err, net.ErrClosed) || errors.Is(err, syscall.ECONNRESET) {
		return nil, io.EOF
	}
	if err != nil {
		return nil, err
	}
	return e, nil
}

// Close closes the connection. The shepherd and its processes keep running.
func (c *Client) Close() { c.conn.Close() }

// StartConfig describes how to start a shepherd.
type StartConfig struct {
	Program  string // path of muster-shepherd
	DataDir  string
	HostName string   // host name in a new UTS namespace; "" keeps the machine's
	Log      *os.File // receives the shepherd's stderr
}

// Start starts a shepherd in its own session. Its socket accepts connections as soon as Start
// returns. The caller must reap the process or leave that to init.
func Start(cfg StartConfig) (*exec.Cmd, error) {
	l, err := Listen(cfg.DataDir)
	if err != nil {
		return nil, fmt.Errorf("create shepherd socket: %w", err)
	}
	defer l.Close()
	f, err := l.File()
	if err != nil {
		return nil, fmt.Errorf("duplicate shepherd socket: %w", err)
	}
	defer f.Close()
	c := exec.Command(cfg.Program)
	c.Dir = "/"
	c.Stderr = cfg.Log
	c.ExtraFiles = []*os.File{f}
	c.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if cfg.HostName != "" {
		c.Args = append(c.Args, "--hostname", cfg.HostName)
		c.SysProcAttr.Cloneflags = syscall.CLONE_NEWUTS
	}
	if err := c.Start(); err != nil {
		return nil, fmt.Errorf("start the shepherd %s: %w", cfg.Program, err)
	}
	return c, nil
}

// Listen creates the shepherd's socket, replacing a stale one.
func Listen(dataDir string) (*net.UnixListener, error) {
	var l *net.UnixListener
	err := withShortPath(dataDir, func(dir string) error {
		name := filepath.Join(dir, socketName)
		if err := os.Remove(name); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
		var err error
		l, err = net.ListenUnix("unix", &net.UnixAddr{Name: name, Net: "unix"})
		if err != nil {
			return err
		}
		l.SetUnlinkOnClose(false)
		return os.Chmod(name, 0o600)
	})
	return l, err
}

// withShortPath calls f with a path to dir that is short enough for a Unix socket address (108
// bytes).
func withShortPath(dir string, f func(string) error) error {
	if len(dir)+len(socketName) < 100 {
		return f(dir)
	}
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer d.Close()
	return f(fmt.Sprintf("/proc/self/fd/%d", d.Fd()))
}
