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

// HostWord is the first argument of muster-shepherd when it is to answer the processes of a
// program on one node (Host).
const HostWord = "pmi"

// MaxFrame is the longest message between a host and the node's daemon, in bytes: more than
// maxBrought.
const MaxFrame = 16 << 20

// Host answers the processes of one program on one node until they have ended. The node's
// daemon starts it as their user, like the first of them, and is on descriptor 3. It outlives
// the daemon: the next one connects to it and hears again what nobody has answered yet.
func Host() error {
	// They are for the processes, which may want to save what they have before they end.
	signal.Ignore(syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM)
	f := os.NewFile(3, "daemon")
	c, err := net.FileConn(f)
	f.Close()
	daemon, ok := c.(*net.UnixConn)
	if err != nil || !ok {
		return errors.New("the node's daemon starts this program; it is on no descriptor 3")
	}
	h := &host{}
	for {
		ended, err := h.obey(daemon)
		if ended || h.next == nil {
			return err
		}
		if daemon, err = h.next.AcceptUnix(); err != nil {
			return fmt.Errorf("waiting for the node's next daemon: %w", err)
		}
		h.line.SpeakTo(daemon)
	}
}

// Order is what a host is told by the node's daemon. One field is set.
type Order struct {
	Begin *Program // the first; with the socket where the next daemon connects
	Task  *Task    // with the socket where it connects
	Met   *Fence   // what all nodes have brought to one
	End   bool     // all processes have ended
}

// Program is what a host has to know of its program.
type Program struct {
	Name      string
	Size      uint32
	Ranks     []uint32 // on this node
	Component uint32
	Mapping   string
	Known     []Pair // what its processes find from the start: it was started by another
}

// Task is a process that begins.
type Task struct{ Rank uint32 }

// Word is what a host tells the node's daemon.
type Word struct {
	Meeting *Fence
	Abort   string // why the program is to end
	Had     uint64 // Meeting.Number of the last answer that has come
}

// Code implements wire.Message.
func (o *Order) Code(c *wire.Coder) {
	wire.Pointer(c, 1, &o.Begin)
	wire.Pointer(c, 2, &o.Task)
	wire.Pointer(c, 3, &o.Met)
	c.Bool(4, &o.End)
}

// Code implements wire.Message.
func (p *Program) Code(c *wire.Coder) {
	c.String(1, &p.Name)
	wire.Uint(c, 2, &p.Size)
	wire.Ints(c, 3, &p.Ranks)
	wire.Uint(c, 4, &p.Component)
	c.String(5, &p.Mapping)
	wire.Slice(c, 6, &p.Known)
}

// Code implements wire.Message.
func (t *Task) Code(c *wire.Coder) { wire.Uint(c, 1, &t.Rank) }

// Code implements wire.Message.
func (m *Fence) Code(c *wire.Coder) {
	c.String(1, &m.Name)
	c.Bool(2, &m.Alone)
	wire.Slice(c, 3, &m.Pairs)
	c.Bool(4, &m.More)
	c.Uint64(5, &m.Number)
}

// Code implements wire.Message.
func (p *Pair) Code(c *wire.Coder) {
	c.String(1, &p.Key)
	c.String(2, &p.Value)
}

// Code implements wire.Message.
func (w *Word) Code(c *wire.Coder) {
	wire.Pointer(c, 1, &w.Meeting)
	c.String(2, &w.Abort)
	c.Uint64(3, &w.Had)
}

// host is the process that Host runs.
type host struct {
	server *Server
	next   *net.UnixListener // where the next daemon connects
	line   resend.Conn       // to the daemon
}

// obey does what a daemon says until the processes have ended, or the daemon has.
func (h *host) obey(daemon *net.UnixConn) (ended bool, err error) {
	defer daemon.Close()
	in := fdpass.NewReader(daemon)
	for {
		var o Order
		if err := wire.ReadFrame(in, &o, MaxFrame); err != nil {
			return false, fmt.Errorf("the node's daemon: %w", err)
		}
		switch {
		case o.Begin != nil:
			if h.next, err = in.Listener(); err != nil {
				return false, err
			}
			h.begin(o.Begin)
			h.line.SpeakTo(daemon)
		case o.Task != nil:
			l, err := in.Listener()
			if err != nil {
				return false, err
			}
			go h.serve(l, int(o.Task.Rank))
		case o.Met != nil:
			h.met(o.Met)
		case o.End:
			return true, nil
		}
	}
}

func (h *host) begin(p *Program) {
	h.server = &Server{Name: p.Name, Size: int(p.Size), Component: int(p.Component)}
	for _, rank := range p.Ranks {
		h.server.Ranks = append(h.server.Ranks, int(rank))
	}
	h.server.Learn(append(p.Known, Pair{Key: MappingKey, Value: p.Mapping})...)
	h.server.Warn = func(text string) { fmt.Fprintln(os.Stderr, "slurmstepd: error:", text) }
	h.server.Meet = func(m Fence) { h.line.Send(m.Name, saying(Word{Meeting: &m})) }
}

// serve answers the process that connects.
func (h *host) serve(l *net.UnixListener, rank int) {
	c, err := l.Accept()
	l.Close()
	if err != nil {
		return // it was not started
	}
	if err := h.server.Serve(c, rank, nil); errors.Is(err, ErrAborted) {
		h.abort(err)
		return // it waits for an answer; if the connection were closed it would go on
	}
	c.Close()
}

// abort has the program end.
func (h *host) abort(why error) { h.line.Send("", saying(Word{Abort: why.Error()})) }

// saying writes a word down.
func saying(w Word) func(had uint64) []byte {
	return func(had uint64) []byte {
		w.Had = had
		return wire.AppendFrame(nil, &w)
	}
}

// met takes the answer to a meeting, or a part of it.
func (h *host) met(m *Fence) {
	name, size := m.Name, 0
	if m.More {
		name = "" // nobody waits for that: it goes on with the last part
	}
	for _, p := range m.Pairs {
		size += p.bytes()
	}
	take, confirm := h.line.Accept(m.Number, name, size)
	if !take {
		return
	}
	if err := h.server.Met(name, m.Pairs); err != nil {
		h.abort(err)
	}
	if confirm {
		h.line.Confirm(saying(Word{}))
	}
}
