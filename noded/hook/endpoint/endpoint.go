// Package endpoint is the hook for jobs that serve HTTP through the gateway. It gives an attempt a port and a secret, probes
// its readiness, and carries the gateways' connections to it. Those reach the port only while the job itself listens there.
// A packet filter closes the port to other users and hosts. A job may listen on a private Unix socket instead.
package endpoint

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	mathrand "math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"sync"

	"muster/api/pb"
	"muster/internal/budget"
	"muster/internal/owneddir"
	"muster/internal/portowner"
	"muster/job"
	"muster/noded/hook"
	"muster/noded/shepherd"
)

// Provider provides endpoints.
type Provider struct {
	ctx     context.Context
	spool   string // holds the directories of the sockets
	log     *slog.Logger
	changed chan struct{} // wakes Run

	filterMu sync.Mutex // never taken on the event loop, or after mu
	filter   Filter
	filtered map[uint16]uint32 // what filter was last set to; nil if that is unknown

	mu        sync.Mutex
	servers   map[shepherd.Key]*server
	filterErr error
	memory    *budget.Pool // of the connections
}

// NewProvider returns a provider whose probes end with ctx.
func NewProvider(ctx context.Context, spoolDir string, filter Filter, log *slog.Logger) *Provider {
	return &Provider{
		ctx: ctx, spool: spoolDir, log: log, changed: make(chan struct{}, 1), filter: filter,
		servers: map[shepherd.Key]*server{}, memory: budget.NewPool(func() int64 { return connectionBudget }),
	}
}

// Bind implements hook.Provider. For a new attempt it chooses the port and the secret, and stores them in the launch
// so that its record preserves them.
func (p *Provider) Bind(a *hook.Attempt) hook.Hook {
	e := a.Launch.Endpoint
	if e == nil {
		return nil
	}
	if e.Port == 0 {
		e.Port = p.choosePort()
		e.Secret = rand.Text()
	}
	socket := filepath.Join(p.spool, fmt.Sprintf("http%d.%d", a.Key().Job, a.Key().Attempt), "socket")
	a.ProcessEnv = append(a.ProcessEnv, fmt.Sprintf("%s=%d", job.PortVariable, e.Port), job.SecretVariable+"="+e.Secret, job.SocketVariable+"="+socket)
	return &server{provider: p, attempt: a, socket: socket}
}

// choosePort returns a random port that no attempt has and nothing listens on, or 0 if it finds none.
func (p *Provider) choosePort() uint32 {
	owners := p.portOwners()
	for range 100 {
		port := job.FirstPort + mathrand.Uint32N(job.LastPort-job.FirstPort+1)
		if _, isAssigned := owners[uint16(port)]; isAssigned {
			continue
		}
		if l, err := net.Listen("tcp", ":"+strconv.Itoa(int(port))); err == nil {
			l.Close()
			return port
		}
	}
	return 0
}

// server is the hook for one attempt.
type server struct {
	provider  *Provider
	attempt   *hook.Attempt
	runner    hook.Runner
	socket    string
	dialer    *dialer
	probe     readiness
	hasWarned bool
}

var _ hook.Observer = (*server)(nil)

// Attach implements hook.Observer.
func (s *server) Attach(r hook.Runner) error {
	port := s.attempt.Launch.Endpoint.Port
	if port == 0 {
		return fmt.Errorf("no port from %d to %d is free for $%s", job.FirstPort, job.LastPort, job.PortVariable)
	}
	s.runner = r
	s.dialer = &dialer{socket: s.socket, uid: s.attempt.Launch.Uid, port: &portowner.Dialer{Port: uint16(port), Processes: r.Processes}}
	if own := os.Geteuid(); own != 0 { // then all jobs run as the daemon's user
		s.dialer.uid = uint32(own)
	}
	s.probe.isUnknown = r.Status().Adopted
	p := s.provider
	p.mu.Lock()
	defer p.mu.Unlock()
	p.servers[s.attempt.Key()] = s
	r.After(0, s.runProbe)
	return nil
}

// Observe implements hook.Observer.
func (s *server) Observe(e hook.Event) {
	switch e {
	case hook.Started:
		s.warnIfOpen()
	case hook.Removed:
		s.provider.mu.Lock()
		defer s.provider.mu.Unlock()
		delete(s.provider.servers, s.attempt.Key())
		s.provider.notifyChange()
	}
}

// Setup implements hook.Hook. It closes the port before the job can listen on it.
func (s *server) Setup(context.Context) error {
	s.provider.syncFilter()
	s.provider.notifyChange()
	dir := filepath.Dir(s.socket)
	l := s.attempt.Launch
	// An attempt that was never launched may have left the directory.
	if err := errors.Join(owneddir.Ensure(s.provider.spool), owneddir.Remove(dir), owneddir.CreateFor(dir, l.Uid, l.Gid)); err != nil {
		return fmt.Errorf("create the directory of $%s: %w", job.SocketVariable, err)
	}
	return nil
}

// Teardown implements hook.Hook.
func (s *server) Teardown(context.Context) error { return owneddir.Remove(filepath.Dir(s.socket)) }

// runProbe probes the attempt, reports a change, and schedules the next probe.
func (s *server) runProbe() {
	if !s.runner.Status().Phase.IsLaunched() {
		s.runner.After(startupInterval, s.runProbe)
		return
	}
	s.warnIfOpen()
	e := s.attempt.Launch.Endpoint
	s.runner.Go(func() error { return probe(s.provider.ctx, s.dialer, e) }, func(err error) {
		if errors.Is(err, context.Canceled) { // noded is stopping
			return
		}
		hasChanged, wait := s.probe.record(err)
		if hasChanged {
			s.runner.Report(&pb.Report{Listener: &pb.ListenerReport{Port: e.Port, Secret: e.Secret, Ready: s.probe.isReady, Problem: s.probe.problem}})
		}
		s.runner.After(wait, s.runProbe)
	})
}
