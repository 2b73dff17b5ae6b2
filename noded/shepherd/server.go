package shepherd

import (
	"bufio"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// Server owns the processes. Its methods are called by the connection of the
// daemon; one connection is served at a time, a new one takes over.
type Server struct {
	log      *slog.Logger
	instance string
	reap     *reaper
	threads  *threads
	leases   *leases

	mu       sync.Mutex
	procs    map[Key]*proc
	exits    map[Key]Exit
	failures map[Key]Failure
	held     map[Key]*pipes     // until the end of the process is taken
	notes    map[Key]*noteFile  // the same
	files    map[Key]*stepFiles // by stepKey
	conn     *peer              // nil: nobody is connected
}

// proc is a process that was asked for and has not been reaped.
type proc struct {
	pid    int // 0 until it is started
	pidfd  int
	forked bool   // or about to be: from here on it is called off by killing it
	killed bool   // SIGKILL was asked for between fork and start
	handle handle // valid until it is started
}

// NewServer makes a server without processes.
func NewServer(log *slog.Logger) (*Server, error) {
	id := make([]byte, 8)
	if _, err := rand.Read(id); err != nil {
		return nil, fmt.Errorf("instance id: %w", err)
	}
	s := &Server{
		log:      log,
		instance: hex.EncodeToString(id),
		procs:    map[Key]*proc{},
		exits:    map[Key]Exit{},
		failures: map[Key]Failure{},
		held:     map[Key]*pipes{}, files: map[Key]*stepFiles{},
		notes:  map[Key]*noteFile{},
		leases: newLeases(log),
	}
	r, err := newReaper(s.ended)
	if err != nil {
		return nil, err
	}
	s.reap = r
	v, err := newViews()
	if err != nil {
		return nil, err
	}
	sp, err := newSpawner(log)
	if err != nil {
		return nil, err
	}
	s.threads = &threads{mayLimit: mayLimitOthers(), born: newBorn(), views: v, spawner: sp}
	return s, nil
}

// Serve accepts the daemon's connections until ctx ends or the listener fails.
// The processes live on when it returns.
func (s *Server) Serve(ctx context.Context, l *net.UnixListener) error {
	stop := context.AfterFunc(ctx, func() { l.Close() })
	defer stop()
	go s.reap.run(ctx)
	go s.leases.run() // as long as the process
	for {
		c, err := l.AcceptUnix()
		if err != nil {
			if ctx.Err() != nil {
				return nil
			}
			return fmt.Errorf("accept the node daemon: %w", err)
		}
		if err := checkPeer(c); err != nil {
			s.log.Warn("connection refused", "err", err)
			c.Close()
			continue
		}
		go s.talk(newPeer(c))
	}
}

// checkPeer refuses everybody but the user that the shepherd runs as.
func checkPeer(c *net.UnixConn) error {
	raw, err := c.SyscallConn()
	if err != nil {
		return err
	}
	var cred *unix.Ucred
	var credErr error
	if err := raw.Control(func(fd uintptr) {
		cred, credErr = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
	}); err != nil {
		return err
	}
	if credErr != nil {
		return fmt.Errorf("who connects: %w", credErr)
	}
	if int(cred.Uid) != os.Geteuid() {
		return fmt.Errorf("process %d of uid %d is not the node daemon", cred.Pid, cred.Uid)
	}
	return nil
}

// talk serves one connection. It takes over from the one before.
func (s *Server) talk(p *peer) {
	defer p.close()
	s.mu.Lock()
	if s.conn != nil {
		s.conn.close()
	}
	s.conn = p
	p.send(&Event{Welcome: s.welcome()})
	s.mu.Unlock()
	r := bufio.NewReaderSize(p.c, 64<<10)
	for {
		var q Request
		if err := readFrame(r, &q); err != nil {
			if !errors.Is(err, io.EOF) && !errors.Is(err, net.ErrClosed) {
				s.log.Warn("connection of the node daemon lost", "err", err)
			}
			break
		}
		s.do(&q)
	}
	s.mu.Lock()
	if s.conn == p {
		s.conn = nil
	}
	s.mu.Unlock()
}

// welcome lists all that there is; the caller holds the lock.
func (s *Server) welcome() *Welcome {
	w := &Welcome{Instance: s.instance, PID: os.Getpid(), Renewed: s.leases.last(), Leases: true, Views: s.threads.views.host >= 0, Wires: true}
	for k, p := range s.procs {
		w.Running = append(w.Running, Running{Key: k, PID: p.pid})
	}
	for _, e := range s.exits {
		w.Exits = append(w.Exits, e)
	}
	for _, f := range s.failures {
		w.Failures = append(w.Failures, f)
	}
	return w
}

// do carries out one request.
func (s *Server) do(q *Request) {
	switch {
	case q.Launch != nil:
		s.leases.add(q.Launch.Key, q.Launch.Lease)
		s.launch(q.Launch)
	case q.Signal != nil:
		s.signal(q.Signal)
	case q.Note != nil:
		s.note(q.Note)
	case q.Enter != nil:
		s.enter(q.Enter)
	case q.Renew != nil:
		s.leases.renew(q.Renew)
	}
	for _, k := range q.Gone {
		s.leases.forget(k)
		s.threads.views.forget(k)
	}
	s.mu.Lock()
	if q.EndInput != nil {
		s.held[*q.EndInput].endInput()
	}
	if r := q.Resize; r != nil {
		s.held[r.Key].resize(r.Rows, r.Columns)
	}
	for _, k := range q.Taken {
		if s.procs[k] == nil {
			s.held[k].drop()
			delete(s.held, k)
			s.notes[k].drop()
			delete(s.notes, k)
		}
		delete(s.files, k.stepKey()) // the tasks of a step are taken together
		delete(s.exits, k)
		delete(s.failures, k)
	}
	s.mu.Unlock()
}

// launch starts a process on a thread of its own choice. A key that is known
// already is not started again: the daemon gets its answer a second time.
func (s *Server) launch(spec *Spec) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e, ok := s.exits[spec.Key]; ok {
		s.send(&Event{Exited: &e})
		return
	}
	if f, ok := s.failures[spec.Key]; ok {
		s.send(&Event{Failed: &f})
		return
	}
	if p, ok := s.procs[spec.Key]; ok {
		if p.pid != 0 {
			s.send(&Event{Started: &Running{spec.Key, p.pid}})
		}
		return
	}
	p := &proc{pidfd: -1}
	s.procs[spec.Key] = p
	spec.files = s.filesOf(spec.Key)
	err := s.threads.run(func(t *thread) {
		c, fail := t.start(spec, &p.handle, func() bool { return s.wanted(spec.Key, p) })
		switch {
		case fail != nil:
			s.failed(p, fail)
		case c != nil:
			s.started(spec.Key, p, c)
		}
	})
	if err != nil {
		s.fail(&Failure{spec.Key, FaultNode, 0, err.Error()})
	}
}

// wanted tells a launching thread whether to go on with a process now that
// nothing that the user named can hold it up any more.
func (s *Server) wanted(k Key, p *proc) bool {
	s.leases.wait(k, func() bool { return s.known(k, p) })
	s.mu.Lock()
	defer s.mu.Unlock()
	p.forked = s.procs[k] == p
	return p.forked
}

// known tells whether a process was not called off.
func (s *Server) known(k Key, p *proc) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.procs[k] == p
}

// started records a running process and has its end watched.
func (s *Server) started(k Key, p *proc, c *child) {
	s.mu.Lock()
	p.pid = c.pid
	p.pidfd = c.pidfd
	if c.notes != nil {
		s.notes[k] = c.notes
	}
	if c.pipes != nil {
		s.held[k] = c.pipes
	}
	s.send(&Event{Started: &Running{k, c.pid}})
	s.mu.Unlock()
	s.leases.began(k, c.pid)
	w := watched{k, c.pid, c.inheritedKB}
	if err := s.reap.watch(w, c.pidfd); err != nil {
		s.log.Error("process can't be watched, it is ended", "job", k.Job, "pid", c.pid, "err", err)
		unix.Kill(c.pid, unix.SIGKILL)
		go s.reap.wait(w)
	}
}

// failed records that a process could not be started, unless it was called off.
func (s *Server) failed(p *proc, f *Failure) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p.killed {
		f = calledOff(f.Key)
	}
	if s.procs[f.Key] == p {
		s.fail(f)
	}
}

// fail records a failure; the caller holds the lock.
func (s *Server) fail(f *Failure) {
	delete(s.procs, f.Key)
	s.failures[f.Key] = *f
	s.send(&Event{Failed: f})
}

// ended is called by the reaper with each exit record.
func (s *Server) ended(e Exit) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.procs[e.Key]; p != nil {
		if p.pidfd >= 0 {
			unix.Close(p.pidfd)
		}
		delete(s.procs, e.Key)
	}
	s.held[e.Key].endInput()
	s.exits[e.Key] = e
	s.send(&Event{Exited: &e})
}

// signal sends a signal to a process that has not been reaped, so its number
// can't belong to another one. SIGKILL calls off one that is not started yet: its
// thread may hang in the user's directory for ever.
func (s *Server) signal(q *Signal) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.procs[q.Key]
	if p == nil {
		return // it has ended: the daemon hears of it anyway
	}
	if p.pid == 0 {
		if unix.Signal(q.Number) == unix.SIGKILL {
			s.callOff(q.Key, p)
		}
		return
	}
	pid := p.pid
	if q.Group {
		pid = -pid // Setsid made it the leader of its own group
	}
	if err := unix.Kill(pid, unix.Signal(q.Number)); err != nil && !errors.Is(err, unix.ESRCH) {
		s.log.Error("signal not sent", "job", q.Key.Job, "signal", q.Number, "err", err)
	}
}

// launchGrace is how long a forked process that is called off may take to start. If it does, the
// daemon ends it in the usual way.
const launchGrace = 250 * time.Millisecond

// callOff ends a launch; the caller holds the lock.
func (s *Server) callOff(k Key, p *proc) {
	if !p.forked {
		s.fail(calledOff(k))
		go s.leases.stir() // it looks at what is locked here
		return
	}
	if !p.killed {
		p.killed = true
		s.killIfStuck(k, p)
	}
}

// killIfStuck kills a process after each launchGrace until its launch is over: it may not be born yet.
func (s *Server) killIfStuck(k Key, p *proc) {
	time.AfterFunc(launchGrace, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.procs[k] == p && p.pid == 0 {
			p.handle.kill()
			s.killIfStuck(k, p)
		}
	})
}

func calledOff(k Key) *Failure {
	return &Failure{k, FaultCalledOff, 0, "called off while a file of the job was waited for"}
}

// send queues an event for the daemon, if there is one; the caller holds the
// lock. What is not sent is in the next welcome.
func (s *Server) send(e *Event) {
	if s.conn != nil {
		s.conn.send(e)
	}
}
