package steps

import (
	"context"
	"fmt"
	"math"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"muster/internal/fdpass"
	"muster/noded/shepherd"
)

// How long a helper may take to begin, and to end when its tasks have.
const (
	helperBegin = 30 * time.Second
	helperEnd   = 2 * time.Second
)

// helperNumber is that of a helper among the programs beside the first task of a step
// (shepherd.Key.Epilog).
const helperNumber = 3

// mpiHelper is the program that answers the tasks of an MPI program on this node. It runs as
// their user, so no code of root's reads what they say, and outlives this daemon: the next
// one connects to it again. What it has for other nodes this daemon passes on.
type mpiHelper struct {
	ctx  context.Context // of the daemon
	step *step
	kind string // in the name of the socket by which it and the daemons find each other
	args []string
	// hear takes one message of the helper.
	hear func(r net.Conn) error

	conn   *net.UnixConn
	queue  backlog
	ending chan struct{} // closed when the tasks have ended
	ended  chan struct{} // closed when the helper has
}

func newMPIHelper(ctx context.Context, st *step, kind string, args ...string) *mpiHelper {
	return &mpiHelper{ctx: ctx, step: st, kind: kind, args: args, queue: backlog{wake: make(chan struct{}, 1), most: &st.runner.helped},
		ending: make(chan struct{}), ended: make(chan struct{})}
}

// wire is the name of the socket.
func (h *mpiHelper) wire() string { return filepath.Join(h.step.dir, h.kind+".wire") }

// launch starts the helper, which is launched like the first task, and tells it the first
// message. The socket where the next daemon connects goes with that.
func (h *mpiHelper) launch(like *shepherd.Spec, first []byte) error {
	own := *like
	own.Key.Epilog = helperNumber
	own.Path = h.args[0]
	own.Args = h.args
	own.Search = false
	own.Stdin = ""
	own.Stdout = os.DevNull
	own.Append = true
	own.Terminal = false
	own.Report = ""
	own.HoldIn = ""
	own.HoldOut = nil
	own.CPUs = nil
	own.Limits = nil
	own.Dir = "/"
	if !slices.Contains(like.HoldOut, like.Stderr) { // a file of the task's, which says itself why it can't be opened
		own.Stderr = os.DevNull
	}
	own.Wire = h.wire()
	l, err := shepherd.ListenWire(own.Wire)
	if err != nil {
		return err
	}
	defer l.Close()
	go func() {
		defer close(h.ended)
		defer l.Close() // it may have ended before it began
		h.step.runner.RunEpilog(h.ctx, &own, math.MaxInt64)
	}()
	limit := time.Now().Add(helperBegin)
	l.SetDeadline(limit)
	c, err := l.AcceptUnix()
	if err != nil {
		return fmt.Errorf("it did not begin: %w", err)
	}
	f, err := l.File()
	if err == nil {
		defer f.Close()
		c.SetDeadline(limit)
		err = fdpass.Write(c, first, f)
	}
	if err != nil {
		c.Close()
		return fmt.Errorf("it did not begin: %w", err)
	}
	h.conn = c
	return nil
}

// again implements mpiServer: it connects to the helper that a daemon before has started.
func (h *mpiHelper) again() error {
	c, err := shepherd.DialWire(h.wire())
	if err != nil {
		return fmt.Errorf("it has ended: %w", err)
	}
	h.conn = c
	r := h.step.runner
	k := h.step.keyOf(h.step.part.Tasks[0])
	k.Epilog = helperNumber
	go func() {
		defer close(h.ended)
		r.awaitEpilog(h.ctx, k)
	}()
	h.relay()
	return nil
}

// relay passes on what there is until the helper or the daemon ends.
func (h *mpiHelper) relay() {
	h.conn.SetDeadline(time.Time{})
	go h.listen()
	go h.speak()
}

func (h *mpiHelper) listen() {
	for {
		h.step.line.awaitRoom() // it is the user's, and might say more than srun takes
		err := h.hear(h.conn)
		switch {
		case err == nil:
			continue
		case h.ctx.Err() != nil:
			return
		}
		select {
		case <-h.ending:
		default:
			h.step.abortMPI("the program by which the processes of this one find each other has ended on node " + h.step.runner.cfg.Node)
		}
		return
	}
}

func (h *mpiHelper) speak() {
	defer h.conn.Close()
	defer h.queue.drop()
	for {
		select {
		case <-h.queue.wake:
			for m := h.queue.take(); m != nil; m = h.queue.take() {
				err := fdpass.Write(h.conn, m.bytes, m.file)
				m.done(h.queue.most)
				if err != nil {
					return // listen sees it, too
				}
			}
		case <-h.ended:
			return
		case <-h.ctx.Done():
			return
		}
	}
}

// put tells the helper something, with an open file or nil. It never waits: who has it comes
// from srun may have a signal to take next, and a helper may have been stopped by its user.
func (h *mpiHelper) put(b []byte, f *os.File) {
	if !h.queue.put(b, f) {
		h.step.abortMPI("the program by which the processes of this one find each other takes nothing any more on node " + h.step.runner.cfg.Node)
	}
}

// end has the helper end when its tasks have. One that does not is killed with what else the
// tasks have left behind.
func (h *mpiHelper) end(last []byte) {
	if h.conn == nil {
		return
	}
	close(h.ending)
	h.put(last, nil)
	select {
	case <-h.ended:
	case <-time.After(helperEnd):
	case <-h.ctx.Done():
	}
	h.conn.Close()
}

// How much the daemon keeps for helpers that do not take it yet. Their users may have stopped
// them on purpose: one has at most a part of what is left, so there is always some for others.
const (
	helpedBytes = 1 << 30
	helpedPart  = 4
)

// backlog is what a helper has not taken yet.
type backlog struct {
	wake chan struct{}
	most *atomic.Int64 // how many more bytes the daemon may keep for all helpers

	mu      sync.Mutex // of what follows
	list    []*passed
	bytes   int64 // of list
	dropped bool
}

// passed is a message, with an open file or nil.
type passed struct {
	bytes []byte
	file  *os.File
}

// done gives back what a message cost.
func (m *passed) done(most *atomic.Int64) {
	most.Add(int64(len(m.bytes)))
	if m.file != nil {
		m.file.Close()
	}
}

// put adds a message; false if there is no room.
func (q *backlog) put(b []byte, f *os.File) bool {
	m := &passed{b, f}
	q.mu.Lock()
	defer q.mu.Unlock()
	size := int64(len(b))
	room := q.bytes+size <= q.most.Add(-size)/helpedPart
	if !room || q.dropped {
		m.done(q.most)
		return room || q.dropped
	}
	q.list = append(q.list, m)
	q.bytes = q.bytes + size
	select {
	case q.wake <- struct{}{}:
	default:
	}
	return true
}

// take takes the oldest message away; nil if there is none.
func (q *backlog) take() *passed {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.list) == 0 {
		return nil
	}
	m := q.list[0]
	q.list = q.list[1:]
	q.bytes = q.bytes - int64(len(m.bytes))
	return m
}

// drop forgets all: nobody takes it any more.
func (q *backlog) drop() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, m := range q.list {
		m.done(q.most)
	}
	q.list = nil
	q.dropped = true
}
