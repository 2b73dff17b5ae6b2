package steps

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"muster/internal/fdpass"
	"muster/noded/shepherd"
)

// Timeouts for a helper to start, and to exit after its tasks have exited.
const (
	helperStartTimeout = 30 * time.Second
	helperExitTimeout  = 2 * time.Second
)

// The shepherd.Key.Epilog values that identify the helpers, alongside the key of the step's first
// task.
const (
	mpiHelperID = 3
	x11HelperID = 4
)

// helper manages the process that serves PMI, PMIx or X11 to a step's tasks on this node. The
// helper runs as the job's user, so no root code parses the tasks' messages. It outlives noded, which
// reconnects after a restart and relays the helper's traffic to other nodes.
type helper struct {
	ctx  context.Context // the daemon's lifetime
	step *step
	kind string // "pmi", "pmix" or "x11"; names the helper's control socket
	id   uint32 // mpiHelperID or x11HelperID
	args []string
	// stderr is the file for the helper's standard error. launch replaces it with the first task's
	// pipe, if there is one.
	stderr string
	// readMessage reads and handles one message from the helper.
	readMessage func(r net.Conn) error
	// fail is called if the helper stops working. problem is a verb phrase, such as "exited".
	fail func(problem string)

	conn     *net.UnixConn
	queue    backlog
	stopping chan struct{} // closed when the tasks have exited
	exited   chan struct{} // closed when the helper has exited
}

func newHelper(ctx context.Context, st *step, kind string, id uint32, args ...string) *helper {
	return &helper{ctx: ctx, step: st, kind: kind, id: id, args: args, stderr: os.DevNull, queue: backlog{wake: make(chan struct{}, 1), budget: &st.runner.helperBudget},
		stopping: make(chan struct{}), exited: make(chan struct{})}
}

// socketPath returns the path of the helper's control socket.
func (h *helper) socketPath() string { return filepath.Join(h.step.dir, h.kind+".wire") }

// launch starts the helper with a specification derived from template and sends it the first
// message. The listening socket is passed along so that a restarted noded can reconnect.
func (h *helper) launch(template *shepherd.Spec, first []byte) error {
	spec := *template
	spec.Key.Epilog = h.id
	spec.Path = h.args[0]
	spec.Args = h.args
	spec.StepArgs = false
	spec.SearchPath = false
	spec.Stdin = ""
	spec.Stdout = os.DevNull
	spec.Append = true
	spec.Terminal = false
	spec.Banner = ""
	spec.HoldIn = ""
	spec.HoldOut = nil
	spec.CPUs = nil
	spec.Limits = nil
	spec.Dir = "/"
	if slices.Contains(template.HoldOut, template.Stderr) { // the task reports itself if its stderr file cannot be opened
		h.stderr = template.Stderr
	}
	spec.Stderr = h.stderr
	spec.ControlSocket = h.socketPath()
	l, err := shepherd.ListenControl(spec.ControlSocket)
	if err != nil {
		return err
	}
	defer fdpass.CloseUntrusted(l)
	go func() {
		defer close(h.exited)
		defer fdpass.CloseUntrusted(l) // unblock Accept if the helper exits without connecting
		h.step.runner.RunEpilog(h.ctx, &spec, math.MaxInt64)
	}()
	deadline := time.Now().Add(helperStartTimeout)
	l.SetDeadline(deadline)
	c, err := l.AcceptUnix()
	if err != nil {
		return fmt.Errorf("wait for the %s helper to start: %w", h.kind, err)
	}
	f, err := l.File()
	if err == nil {
		defer f.Close()
		c.SetDeadline(deadline)
		err = fdpass.Write(c, first, f)
	}
	if err != nil {
		fdpass.CloseUntrusted(c)
		return fmt.Errorf("initialize the %s helper: %w", h.kind, err)
	}
	h.conn = c
	return nil
}

// explain returns what a helper that failed to start wrote before it exited, such as the dynamic
// loader's message. If there is nothing, it returns err, the failure as noded saw it.
func (h *helper) explain(err error) error {
	select {
	case <-h.exited:
	case <-time.After(helperExitTimeout):
		return err
	}
	// The user owns the file or pipe, and so could make a blocking call wait forever.
	fd, openErr := unix.Open(h.stderr, unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if openErr != nil {
		return err
	}
	defer unix.Close(fd)
	text := make([]byte, 4<<10)
	n, readErr := unix.Read(fd, text)
	if readErr != nil || n == 0 {
		return err
	}
	return errors.New(strings.TrimSpace(string(text[:n])))
}

// reattach reconnects to a helper started by a previous noded process.
func (h *helper) reattach() error {
	c, err := shepherd.DialControl(h.socketPath())
	if err != nil {
		return fmt.Errorf("the server has exited: %w", err)
	}
	h.conn = c
	r := h.step.runner
	k := h.step.taskKey(h.step.nodeGrant.Tasks[0])
	k.Epilog = h.id
	go func() {
		defer close(h.exited)
		r.waitForEpilog(h.ctx, k)
	}()
	h.startRelay()
	return nil
}

// startRelay relays messages in both directions until the helper exits or noded stops.
func (h *helper) startRelay() {
	h.conn.SetDeadline(time.Time{})
	go h.step.guard(h.ctx, h.readLoop)
	go h.step.guard(h.ctx, h.writeLoop)
}

func (h *helper) readLoop() {
	for {
		h.step.events.waitForSpace() // the helper is untrusted and might send faster than srun reads
		err := h.readMessage(fdpass.Untrusted{UnixConn: h.conn})
		switch {
		case err == nil:
			continue
		case h.ctx.Err() != nil:
			return
		}
		select {
		case <-h.stopping:
		default:
			h.fail("exited")
		}
		return
	}
}

func (h *helper) writeLoop() {
	defer fdpass.CloseUntrusted(h.conn)
	defer h.queue.drop()
	for {
		select {
		case <-h.queue.wake:
			for m := h.queue.take(); m != nil; m = h.queue.take() {
				err := fdpass.Write(h.conn, m.bytes, m.file)
				m.release(h.queue.budget)
				if err != nil {
					return // readLoop sees the failure too
				}
			}
		case <-h.exited:
			return
		case <-h.ctx.Done():
			return
		}
	}
}

// send queues a message for the helper, with an optional open file. It never blocks: the caller
// may have a signal from srun to handle next, and the user may have stopped the helper.
func (h *helper) send(b []byte, f *os.File) {
	if !h.queue.put(b, f) {
		h.fail("is not reading its messages")
	}
}

// shutdown sends the helper its last message and waits briefly for it to exit. If the helper does
// not exit, it is killed with the step's other leftover processes.
func (h *helper) shutdown(last []byte) {
	defer h.queue.drop() // writeLoop may never have started
	if h.conn == nil {
		return
	}
	close(h.stopping)
	h.send(last, nil)
	select {
	case <-h.exited:
	case <-time.After(helperExitTimeout):
	case <-h.ctx.Done():
	}
	fdpass.CloseUntrusted(h.conn)
}

// Limits on the memory that noded uses for messages that helpers have not read. Users can stop
// their helpers on purpose, so each helper may use only a fraction of the remaining budget, which
// always leaves some for others.
const (
	helperBudgetBytes  = 1 << 30
	helperShareDivisor = 4
)

// backlog is the queue of messages that a helper process (PMI, PMIx or X11) has not read yet.
type backlog struct {
	wake   chan struct{}
	budget *atomic.Int64 // bytes still available to all helpers on the node

	mu      sync.Mutex // guards the fields below
	list    []*helperMessage
	bytes   int64 // total size of list
	dropped bool
}

// helperMessage is a message for a helper, with an optional open file.
type helperMessage struct {
	bytes []byte
	file  *os.File
}

// release returns the message's size to the budget and closes its file.
func (m *helperMessage) release(budget *atomic.Int64) {
	budget.Add(int64(len(m.bytes)))
	if m.file != nil {
		m.file.Close()
	}
}

// put queues a message and reports whether it fit the budget. After drop, messages are discarded.
func (q *backlog) put(b []byte, f *os.File) bool {
	m := &helperMessage{b, f}
	q.mu.Lock()
	defer q.mu.Unlock()
	size := int64(len(b))
	fits := q.bytes+size <= q.budget.Add(-size)/helperShareDivisor
	if !fits || q.dropped {
		m.release(q.budget)
		return fits || q.dropped
	}
	q.list = append(q.list, m)
	q.bytes += size
	select {
	case q.wake <- struct{}{}:
	default:
	}
	return true
}

// take removes and returns the oldest message, or nil if there is none.
func (q *backlog) take() *helperMessage {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.list) == 0 {
		return nil
	}
	m := q.list[0]
	q.list = q.list[1:]
	q.bytes -= int64(len(m.bytes))
	return m
}

// drop discards all queued and future messages.
func (q *backlog) drop() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, m := range q.list {
		m.release(q.budget)
	}
	q.list = nil
	q.dropped = true
}
