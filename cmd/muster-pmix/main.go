//go:build pmix

// Command muster-pmix is the PMIx server for the processes of one MPI program on one node, used by
// srun --mpi=pmix.
//
// noded starts it as the job's user, in the step's cgroup and before the tasks, and talks to it
// over an inherited socket. Through noded it sends this node's share of each collective exchange
// and receives those of the other nodes. It is a separate program because the PMIx library needs
// cgo and parses untrusted user input.
//
// One binary works with every library from PMIx 4.1 on, whichever headers it was built with. It must
// therefore avoid PMIx's function-like macros, which expand to different symbols in each version.
// muster-pmix --version prints the version of the library that it loads.
package main

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"syscall"

	"muster/api"
	"muster/internal/fdpass"
	"muster/internal/wire"
)

// daemonFD is the file descriptor of the connection to noded (noded/shepherd.ControlFD).
const daemonFD = 3

func main() {
	err := checkVersion(libraryVersion())
	switch {
	case err != nil:
	case len(os.Args) == 2 && os.Args[1] == "--version":
		fmt.Println(libraryVersion())
	default:
		err = run(os.NewFile(daemonFD, "daemon"))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "muster-pmix:", err)
		os.Exit(1)
	}
}

// run serves until noded reports that the tasks have exited. It survives restarts of noded.
func run(f *os.File) error {
	// These signals are meant for the tasks, which may need PMIx to checkpoint before exiting.
	signal.Ignore(syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM)
	c, err := net.FileConn(f)
	daemon, ok := c.(*net.UnixConn)
	if err != nil || !ok {
		return errors.New("file descriptor 3 is not a Unix socket; this program must be started by the node daemon")
	}
	f.Close()
	in := fdpass.NewReader(daemon)
	var start api.PMIxStart
	if _, err := readMessage(in, &start); err != nil {
		return fmt.Errorf("read start message from node daemon: %w", err)
	}
	next, err := in.Listener()
	if err != nil {
		return fmt.Errorf("receive reconnect socket from node daemon: %w", err)
	}
	s := newServer(&start)
	ready, err := s.open()
	if err != nil {
		ready = &api.PMIxReady{Error: err.Error()}
	} else {
		defer s.close()
	}
	b, sendErr := api.AppendMessage(nil, api.FrameChunk, ready)
	if sendErr == nil {
		_, sendErr = daemon.Write(b)
	}
	if err := errors.Join(err, sendErr); err != nil {
		return err
	}
	s.conn.Reconnect(daemon)
	for !s.serve(in) {
		daemon.Close()
		if daemon, err = next.AcceptUnix(); err != nil {
			return fmt.Errorf("wait for the node daemon to reconnect: %w", err)
		}
		in = fdpass.NewReader(daemon)
		s.conn.Reconnect(daemon)
	}
	return nil
}

// serve handles fence results until noded reports that the tasks have exited (ended is true) or
// the connection fails.
func (s *server) serve(in io.Reader) (ended bool) {
	for {
		var m api.Fence
		kind, err := readMessage(in, &m)
		if err != nil || kind == api.FrameEnd {
			return err == nil
		}
		s.handleFenceResult(&m)
	}
}

// readMessage reads one message from noded.
func readMessage(r io.Reader, m wire.Message) (kind byte, err error) {
	kind, payload, err := api.ReadFrame(r, nil)
	if err == nil {
		err = wire.Decode(payload, m)
	}
	return kind, err
}
