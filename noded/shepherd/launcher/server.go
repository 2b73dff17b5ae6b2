package launcher

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"muster/internal/version"
	"muster/noded/shepherd"
)

// Server starts, signals and reaps job processes on behalf of noded. It serves one connection at a
// time; a new connection replaces the current one.
type Server struct {
	log      *slog.Logger
	instance string
	reaper   *reaper
	threads  *threadPool
	leases   *leaseEnforcer
	relays   relayTable

	mu           sync.Mutex
	procs        map[shepherd.Key]*proc
	exits        map[shepherd.Key]shepherd.Exit
	failures     map[shepherd.Key]shepherd.Failure
	held         map[shepherd.Key]*heldPipes        // kept until the process's exit is acknowledged
	messageFiles map[shepherd.Key]*messageFile      // kept until the process's exit is acknowledged
	files        map[shepherd.Key]*stepFiles        // by stepKey
	lostViews    map[shepherd.Key]shepherd.ViewLoss // kept until the attempt is released
	conn         *shepherd.Conn                     // nil while noded is not connected
}

// proc is a process that has been requested and not yet reaped.
type proc struct {
	pid    int // 0 until it has started
	pidfd  int
	forked bool   // forked or about to be, so aborting means killing it
	killed bool   // SIGKILL was requested between fork and start
	handle handle // valid until it has started
	launch *work  // nil once it has started
	from   shepherd.Offsets
	// early holds the signals that arrived between fork and start, each once. The program may have been running already.
	early []shepherd.Signal
}

// NewServer returns a server with no processes.
func NewServer(log *slog.Logger) (*Server, error) {
	id := make([]byte, 8)
	if _, err := rand.Read(id); err != nil {
		return nil, fmt.Errorf("generate instance ID: %w", err)
	}
	s := &Server{
		log:          log,
		instance:     hex.EncodeToString(id),
		procs:        map[shepherd.Key]*proc{},
		exits:        map[shepherd.Key]shepherd.Exit{},
		failures:     map[shepherd.Key]shepherd.Failure{},
		held:         map[shepherd.Key]*heldPipes{},
		files:        map[shepherd.Key]*stepFiles{},
		messageFiles: map[shepherd.Key]*messageFile{},
		lostViews:    map[shepherd.Key]shepherd.ViewLoss{},
		leases:       newLeaseEnforcer(log),
	}
	if err := enableInterrupts(); err != nil {
		return nil, err
	}
	r, err := newReaper(s.recordExit)
	if err != nil {
		return nil, err
	}
	s.reaper = r
	sp, err := newSpawner(log)
	if err != nil {
		return nil, err
	}
	s.threads = &threadPool{namespaces: newNamespaceTable(), spawner: sp}
	s.threads.views.onLoss = s.recordViewLoss
	return s, nil
}

// Serve accepts connections from noded until ctx is canceled or the listener fails. Job processes
// keep running when it returns.
func (s *Server) Serve(ctx context.Context, l *net.UnixListener) error {
	stop := context.AfterFunc(ctx, func() { l.Close() })
	defer stop()
	go s.reaper.run(ctx)
	go s.leases.run() // runs until the process exits
	for {
		c, err := l.AcceptUnix()
		if err != nil {
			if ctx.Err() != nil {
				return nil
			}
			return fmt.Errorf("accept connection: %w", err)
		}
		conn, err := shepherd.NewConn(c)
		if err != nil {
			s.log.Warn("rejected connection", "err", err)
			continue
		}
		go s.serveConn(conn)
	}
}

// serveConn serves one connection, replacing the previous one.
func (s *Server) serveConn(p *shepherd.Conn) {
	defer p.Close()
	s.mu.Lock()
	if s.conn != nil {
		s.conn.Close()
	}
	s.conn = p
	p.Send(&shepherd.Event{Welcome: s.welcomeLocked()})
	s.mu.Unlock()
	for {
		req, err := p.ReadRequest()
		if err != nil {
			if !errors.Is(err, io.EOF) && !errors.Is(err, net.ErrClosed) {
				s.log.Warn("lost connection to node daemon", "err", err)
			}
			break
		}
		switch {
		case req.ExtendUntil != 0 || req.EndExtension:
			s.changeExtension(p, req)
		case len(req.Witnesses) > 0 || req.VouchedFrom != 0:
			s.changeVouching(p, req)
		default:
			s.handleRequest(req)
		}
	}
	s.mu.Lock()
	if s.conn == p {
		s.conn = nil
	}
	s.mu.Unlock()
}

// welcomeLocked returns the server's full state. The caller must hold s.mu.
func (s *Server) welcomeLocked() *shepherd.Welcome {
	w := &shepherd.Welcome{Instance: s.instance, PID: os.Getpid(), Release: version.Number, NewestVersion: version.Newest}
	w.SupportsMountNamespaces = s.threads.namespaces.canCreate()
	w.SupportsViews = w.SupportsMountNamespaces
	w.LostViews = slices.Collect(maps.Values(s.lostViews))
	s.leases.describe(w)
	for k, p := range s.procs {
		w.Running = append(w.Running, shepherd.Process{Key: k, PID: p.pid})
	}
	for _, e := range s.exits {
		w.Exits = append(w.Exits, e)
	}
	for _, f := range s.failures {
		w.Failures = append(w.Failures, f)
	}
	return w
}

// handleRequest executes one request.
func (s *Server) handleRequest(req *shepherd.Request) {
	switch {
	case req.Launch != nil:
		s.leases.add(req.Launch.Key, req.Launch.Lease)
		s.launch(req.Launch)
	case req.Signal != nil:
		s.signal(req.Signal)
	case req.Message != nil:
		s.queueMessage(req.Message)
	case req.Join != nil:
		s.joinNamespace(req.Join)
	case req.AddLease != nil:
		s.addLease(req.AddLease)
	case req.Renew != nil:
		s.leases.renew(req.Renew)
	}
	if req.Relay != nil {
		if err := s.relays.open(req.Relay); err != nil {
			s.log.Error("failed to create notification socket", "job", req.Relay.Key.Job, "err", err)
		}
	}
	for _, k := range req.Release {
		s.relays.close(k)
		s.leases.forget(k)
		s.threads.views.forget(k)
		s.threads.namespaces.forget(k)
	}
	for _, k := range req.Ack {
		s.leases.forgetTask(k)
	}
	s.mu.Lock()
	for _, k := range req.Release {
		delete(s.lostViews, k)
	}
	if req.CloseStdin != nil {
		s.held[*req.CloseStdin].closeStdin()
	}
	if r := req.Resize; r != nil {
		s.held[r.Key].resize(r.Rows, r.Columns)
	}
	for _, k := range req.Ack {
		if s.procs[k] == nil {
			s.held[k].release()
			delete(s.held, k)
			s.messageFiles[k].release()
			delete(s.messageFiles, k)
		}
		delete(s.files, stepKey(k)) // all tasks of a step are acknowledged together
		delete(s.exits, k)
		delete(s.failures, k)
	}
	s.mu.Unlock()
}

// launch starts a process on a launch thread. It is idempotent: for a known key it only resends
// the latest event.
func (s *Server) launch(spec *shepherd.Spec) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e, ok := s.exits[spec.Key]; ok {
		s.sendLocked(&shepherd.Event{Exited: &e})
		return
	}
	if f, ok := s.failures[spec.Key]; ok {
		s.sendLocked(&shepherd.Event{Failed: &f})
		return
	}
	if p, ok := s.procs[spec.Key]; ok {
		if p.pid != 0 {
			s.sendLocked(&shepherd.Event{Started: &shepherd.Process{Key: spec.Key, PID: p.pid}})
		}
		return
	}
	p := &proc{pidfd: -1}
	s.procs[spec.Key] = p
	outputs := s.stepFilesLocked(spec.Key)
	p.launch = &work{uid: spec.UID, attempt: spec.Key.AttemptKey()}
	p.launch.run = func(t *thread) {
		c, fail := t.start(spec, outputs, &p.handle, func() bool { return s.proceedToFork(spec.Key, p) })
		switch {
		case fail != nil:
			s.recordFailure(p, fail)
		case c != nil:
			s.recordStart(spec.Key, p, c)
		}
	}
	if err := s.threads.submit(p.launch); err != nil {
		s.failLocked(&shepherd.Failure{Key: spec.Key, Fault: shepherd.FaultNode, Text: err.Error()})
	}
}

// proceedToFork is called by a launch thread once no user-supplied path can block it any more. It
// waits for a valid lease and reports whether the launch is still wanted.
func (s *Server) proceedToFork(k shepherd.Key, p *proc) bool {
	s.leases.waitValid(k, func() bool { return s.isCurrent(k, p) })
	s.mu.Lock()
	defer s.mu.Unlock()
	p.forked = s.procs[k] == p
	return p.forked
}

// isCurrent reports whether the launch of p has not been aborted.
func (s *Server) isCurrent(k shepherd.Key, p *proc) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.procs[k] == p
}

// recordStart records a running process and registers it with the reaper.
func (s *Server) recordStart(k shepherd.Key, p *proc, c *child) {
	s.mu.Lock()
	p.pid = c.pid
	p.pidfd = c.pidfd
	p.from = c.from
	p.launch = nil // frees the specification
	if c.messages != nil {
		s.messageFiles[k] = c.messages
	}
	if c.pipes != nil {
		s.held[k] = c.pipes
	}
	s.sendLocked(&shepherd.Event{Started: &shepherd.Process{Key: k, PID: c.pid}})
	for _, req := range p.early {
		s.deliverLocked(p, &req)
	}
	p.early = nil
	s.mu.Unlock()
	s.leases.setSession(k, c.pid)
	w := watchedProc{k, c.pid, c.inheritedKB, c.wrapperError}
	if c.pidfd < 0 { // before Linux 5.2, each process takes a thread
		go s.reaper.wait(w)
	} else if err := s.reaper.watch(w, c.pidfd); err != nil {
		s.log.Error("failed to watch process; killing it", "job", k.Job, "pid", c.pid, "err", err)
		unix.Kill(c.pid, unix.SIGKILL)
		go s.reaper.wait(w)
	}
}

// recordFailure records a failed launch, unless it has already been reported as aborted.
func (s *Server) recordFailure(p *proc, f *shepherd.Failure) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p.killed {
		f = abortedFailure(f.Key)
	}
	if s.procs[f.Key] == p {
		s.failLocked(f)
	}
}

// failLocked stores a failure and sends it to noded. The caller must hold s.mu.
func (s *Server) failLocked(f *shepherd.Failure) {
	delete(s.procs, f.Key)
	s.failures[f.Key] = *f
	s.sendLocked(&shepherd.Event{Failed: f})
}

// recordViewLoss stores the loss of a view and sends it to noded.
func (s *Server) recordViewLoss(loss shepherd.ViewLoss) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lostViews[loss.Key] = loss
	s.sendLocked(&shepherd.Event{ViewLost: &loss})
}

// recordExit stores an exit record from the reaper and sends it to noded.
func (s *Server) recordExit(e shepherd.Exit) {
	s.threads.views.verify(e.Key) // a process that may have run live code must not count as successful
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.procs[e.Key]; p != nil {
		e.OutputFrom = p.from
		if p.pidfd >= 0 {
			unix.Close(p.pidfd)
		}
		delete(s.procs, e.Key)
	}
	s.held[e.Key].closeStdin()
	s.exits[e.Key] = e
	s.sendLocked(&shepherd.Event{Exited: &e})
}

// signal signals a process. It has not been reaped, so its PID cannot have been reused. For a
// process that has not started, SIGKILL aborts the launch, whose thread might hang in the user's
// directory forever.
func (s *Server) signal(req *shepherd.Signal) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.procs[req.Key]
	if p == nil {
		return // already exited; noded gets the exit record
	}
	if p.pid == 0 {
		if unix.Signal(req.Number) == unix.SIGKILL {
			s.abortLocked(req.Key, p)
		} else if p.forked {
			p.early = append(slices.DeleteFunc(p.early, func(held shepherd.Signal) bool { return held == *req }), *req)
		}
		return
	}
	s.deliverLocked(p, req)
}

// deliverLocked signals a process that has started. The caller must hold s.mu.
func (s *Server) deliverLocked(p *proc, req *shepherd.Signal) {
	pid := p.pid
	if req.Group {
		pid = -pid // setsid made it a process group leader
	}
	if err := unix.Kill(pid, unix.Signal(req.Number)); err != nil && !errors.Is(err, unix.ESRCH) {
		s.log.Error("failed to signal process", "job", req.Key.Job, "signal", req.Number, "err", err)
	}
}

// launchGrace is how long an aborted launch that has already forked gets to complete. If it does,
// noded terminates the process in the usual way.
const launchGrace = 250 * time.Millisecond

// abortLocked aborts a launch. The caller must hold s.mu.
func (s *Server) abortLocked(k shepherd.Key, p *proc) {
	if !p.forked {
		s.failLocked(abortedFailure(k))
		s.threads.cancel(p.launch)
		go s.leases.wakeWaiters() // asynchronous, because waiters take s.mu
		return
	}
	if !p.killed {
		p.killed = true
		s.killIfStuck(k, p)
		launch := p.launch
		time.AfterFunc(launchGrace, func() { s.threads.cancel(launch) }) // it may be writing to a full pipe
	}
}

// killIfStuck kills a launching process every launchGrace until its launch ends. One try is not
// enough, since the fork may not have happened yet.
func (s *Server) killIfStuck(k shepherd.Key, p *proc) {
	time.AfterFunc(launchGrace, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.procs[k] == p && p.pid == 0 {
			p.handle.kill()
			s.killIfStuck(k, p)
		}
	})
}

func abortedFailure(k shepherd.Key) *shepherd.Failure {
	return &shepherd.Failure{Key: k, Fault: shepherd.FaultAborted, Text: "launch aborted while waiting for one of the job's files"}
}

// sendLocked queues an event for noded, if it is connected; otherwise the next Welcome carries the
// information. The caller must hold s.mu.
func (s *Server) sendLocked(e *shepherd.Event) {
	if s.conn != nil {
		s.conn.Send(e)
	}
}
