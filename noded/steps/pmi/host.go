package pmi

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/signal"
	"syscall"

	"muster/internal/fdpass"
	"muster/internal/resend"
	"muster/internal/wire"
)

// HostCommand is the first argument that makes muster-shepherd run Host.
const HostCommand = "pmi"

// MaxFrame is the maximum size in bytes of a message between a host and noded. It must exceed
// maxFenceBytes.
const MaxFrame = 16 << 20

// Host serves PMI to the processes of one MPI program on one node until they have exited. noded
// starts it as the job's user, like the first task, and connects on file descriptor 3. The host
// survives a restart of noded: the new instance reconnects and unanswered messages are resent.
func Host() error {
	// These signals are meant for the tasks, which may need PMI to checkpoint before exiting.
	signal.Ignore(syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM)
	f := os.NewFile(3, "daemon")
	c, err := net.FileConn(f)
	f.Close()
	daemon, ok := c.(*net.UnixConn)
	if err != nil || !ok {
		return errors.New("file descriptor 3 is not a Unix socket; this program must be started by the node daemon")
	}
	h := &host{}
	for {
		ended, err := h.serveDaemon(daemon)
		if ended || h.reconnect == nil {
			return err
		}
		if daemon, err = h.reconnect.AcceptUnix(); err != nil {
			return fmt.Errorf("wait for the node daemon to reconnect: %w", err)
		}
		h.conn.Reconnect(daemon)
	}
}

// HostRequest is a message from noded to a host. Exactly one field is set.
type HostRequest struct {
	Begin       *Program `wire:"1"` // first message; carries the socket on which noded reconnects
	Task        *Task    `wire:"2"` // carries the socket on which the task connects
	FenceResult *Fence   `wire:"3"` // data gathered from all nodes
	End         bool     `wire:"4"` // all processes have exited
}

// Program describes the MPI program that a host serves.
type Program struct {
	Name         string   `wire:"1"`
	Size         uint32   `wire:"2"`
	Ranks        []uint32 `wire:"3"` // on this node
	Component    uint32   `wire:"4"`
	Mapping      string   `wire:"5"`
	InitialPairs []Pair   `wire:"6"` // initial key-value pairs, from the program that spawned it
}

// Task announces a process that is about to start.
type Task struct {
	Rank uint32 `wire:"1"`
}

// HostMessage is a message from a host to noded.
type HostMessage struct {
	Fence *Fence `wire:"1"`
	Abort string `wire:"2"` // if set, the reason to terminate the program
	Acked uint64 `wire:"3"` // Fence.Number of the last result received
	// Client reports that a process has initialized or finalized PMI or, with Abort, that it has asked for that.
	Client *Client `wire:"4"`
}

// Client is the state of a process that has initialized PMI.
type Client struct {
	Rank      uint32 `wire:"1"`
	Finalized bool   `wire:"2"`
}

// host is the state of the process that runs Host.
type host struct {
	server    *Server
	reconnect *net.UnixListener // socket on which a restarted noded connects
	conn      resend.Conn       // connection to noded
}

// serveDaemon handles requests from noded until the processes have exited (ended is true) or the
// connection fails.
func (h *host) serveDaemon(daemon *net.UnixConn) (ended bool, err error) {
	defer daemon.Close()
	in := fdpass.NewReader(daemon)
	for {
		var req HostRequest
		if err := wire.ReadFrame(in, &req, MaxFrame); err != nil {
			return false, fmt.Errorf("read from node daemon: %w", err)
		}
		switch {
		case req.Begin != nil:
			if h.reconnect, err = in.Listener(); err != nil {
				return false, err
			}
			h.startServer(req.Begin)
			h.conn.Reconnect(daemon)
		case req.Task != nil:
			l, err := in.Listener()
			if err != nil {
				return false, err
			}
			go h.serveTask(l, int(req.Task.Rank))
		case req.FenceResult != nil:
			h.handleFenceResult(req.FenceResult)
		case req.End:
			return true, nil
		}
	}
}

func (h *host) startServer(p *Program) {
	h.server = &Server{Name: p.Name, Size: int(p.Size), Component: int(p.Component)}
	for _, rank := range p.Ranks {
		h.server.Ranks = append(h.server.Ranks, int(rank))
	}
	h.server.Preload(append(p.InitialPairs, Pair{Key: MappingKey, Value: p.Mapping})...)
	h.server.Warn = func(text string) { fmt.Fprintln(os.Stderr, "slurmstepd: error:", text) }
	h.server.ReportClient = func(c Client) { h.conn.Send("", encodeMessage(HostMessage{Client: &c})) }
	h.server.SendFence = func(m Fence) { h.conn.Send(m.Name, encodeMessage(HostMessage{Fence: &m})) }
}

// serveTask accepts one task's connection and serves it.
func (h *host) serveTask(l *net.UnixListener, rank int) {
	c, err := l.Accept()
	l.Close()
	if err != nil {
		return // the task never started
	}
	if err := h.server.Serve(c, rank, nil); errors.Is(err, ErrAborted) {
		h.abort(err, &Client{Rank: uint32(rank)})
		// Keep the connection open, or the process would continue after the abort.
		return
	}
	c.Close()
}

// abort asks noded to terminate the program. by is the process that wants that, or nil.
func (h *host) abort(reason error, by *Client) {
	h.conn.Send("", encodeMessage(HostMessage{Abort: reason.Error(), Client: by}))
}

// encodeMessage returns a function that encodes msg with the current acknowledgment number.
func encodeMessage(msg HostMessage) func(acked uint64) []byte {
	return func(acked uint64) []byte {
		msg.Acked = acked
		return wire.AppendFrame(nil, &msg)
	}
}

// handleFenceResult processes the result of a fence, or one part of it.
func (h *host) handleFenceResult(result *Fence) {
	name := result.Name
	if result.More {
		name = "" // only the last part completes the fence
	}
	isNew := h.conn.Accept(result.Number, name)
	h.conn.Acknowledge(encodeMessage(HostMessage{}))
	if !isNew {
		return
	}
	if err := h.server.CompleteFence(name, result.Pairs); err != nil {
		h.abort(err, nil)
	}
}
