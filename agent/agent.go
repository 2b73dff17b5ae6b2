// Package agent serves the Unix socket through which Slurm commands on a host reach the cluster.
//
// The Agent authenticates each client with the kernel's peer credentials, resolves its names
// through the name service, and forwards its requests to a controller, retrying across failovers.
// For srun it also relays a step's streams to the step's nodes. Per-user limits keep one user from
// exhausting the agent.
package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"google.golang.org/grpc"

	"muster/api"
	"muster/api/identity"
	"muster/api/rpc"
	"muster/internal/network"
	"muster/internal/nss"
	"muster/internal/owneddir"
	"muster/internal/panics"
	"muster/job"
)

// Config configures an Agent.
type Config struct {
	Socket      string             // path of the Unix socket
	Host        string             // name of this node or login host
	BootID      string             // of the host; "" keeps the controllers from ending the allocations of a dead one
	Identity    *identity.Identity // TLS identity used toward controllers and nodes
	Controllers []string           // host:port, at least one
	Names       *nss.Resolver
	Network     *network.Network // nil means network.System
	// ReportsDir, if set, keeps the ends of steps and allocations that the controllers do not have yet across restarts.
	// It may be on a tmpfs, because the controllers end the steps and allocations of a host that has rebooted.
	ReportsDir string
	// GrantsDir, if set, keeps the fingerprints of the running steps' grants across restarts. It may be on a tmpfs too.
	GrantsDir string
	// ControllersFile, if set, keeps the addresses that the cluster announces across restarts.
	ControllersFile string
	// AddressesFile, if set, keeps the IP addresses of the controllers' names across restarts.
	AddressesFile string
	Log           *slog.Logger
	// Panics recovers from panics in the work for one connection. nil creates a guard for Log.
	Panics *panics.Guard
	// Adopt returns the job that a login belongs to and, if a process is named, moves it into that
	// job. It is nil on hosts that run no jobs.
	Adopt func(context.Context, *api.AdoptRequest) (job.ID, error)
	// ContainerStore locates a user's containers. It is nil on hosts that run no jobs.
	ContainerStore func(uid, gid uint32) (*api.ContainerStore, *api.Error)
}

// maxConnections bounds the open client connections of all users together.
const maxConnections = 4096 + maxStepConnections

// maxSocketPath is the maximum length of a Unix socket path (unix(7)).
const maxSocketPath = 107

// Agent serves the host's client socket.
type Agent struct {
	config   Config
	listener Listener
	upstream *upstream
	users    *userTable
	nodes    *nodePool
	holds    holdTable
	reports  reportQueues
	started  time.Time

	mu          sync.Mutex    // guards stepClients
	stepClients map[int32]int // number of running steps, by client PID
}

// Listen creates the socket, replacing a stale one, and returns an agent ready to Serve. Any user
// on the host may connect.
func Listen(c Config) (*Agent, error) {
	if len(c.Controllers) == 0 {
		return nil, errors.New("agent: no controller addresses configured")
	}
	socket, err := listen(c.Socket)
	if err != nil {
		return nil, fmt.Errorf("agent socket: %w", err)
	}
	return New(c, unixListener{socket})
}

// New is like Listen for the clients of another listener, which the agent then owns. It ignores c.Socket.
func New(c Config, listener Listener) (*Agent, error) {
	if c.Panics == nil {
		c.Panics = panics.NewGuard(c.Log)
	}
	transport := rpc.Transport{Identity: c.Identity, Network: cmp.Or(c.Network, network.System())}
	loadAddresses(transport.Network, c.AddressesFile)
	up, err := newUpstream(transport, KnownControllers(c.Controllers, c.ControllersFile), c.Log)
	if err != nil {
		listener.Close()
		return nil, err
	}
	a := &Agent{config: c, listener: listener, upstream: up, users: newUserTable(), stepClients: map[int32]int{}, started: time.Now()}
	a.nodes = newNodePool(func(at nodeAddr) (*grpc.ClientConn, error) {
		return transport.DialNode(at.node, at.addr, grpc.WithReadBufferSize(0)) // TLS buffers already
	})
	return a, nil
}

// RunsStep reports whether a local process is running a step through this agent.
func (a *Agent) RunsStep(pid int) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.stepClients[int32(pid)] > 0
}

// trackStepClient records that a process is running a step, until end is called.
func (a *Agent) trackStepClient(pid int32) (end func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.stepClients[pid]++
	return func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.stepClients[pid]--
		if a.stepClients[pid] == 0 {
			delete(a.stepClients, pid)
		}
	}
}

// Serve serves clients until ctx is canceled, and then waits for their connections to close.
func (a *Agent) Serve(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { a.listener.Close() })
	defer stop()
	var wg sync.WaitGroup
	if a.config.Identity.Role != identity.Compute {
		wg.Go(func() { a.followRevocations(ctx) })
	}
	if role := a.config.Identity.Role; a.config.BootID != "" && role != identity.Compute && role != identity.Remote {
		wg.Go(func() { a.sendHeartbeats(ctx) })
	}
	if a.config.AddressesFile != "" {
		wg.Go(func() { a.saveAddresses(ctx) })
	}
	for _, r := range a.loadReports() {
		a.deliverLater(ctx, r)
	}
	slots := make(chan struct{}, maxConnections)
	var acceptErr error
	for {
		conn, err := a.listener.Accept()
		if err != nil {
			if ctx.Err() == nil && !errors.Is(err, net.ErrClosed) && backOffAccept(ctx, a.config.Log, err) {
				continue
			}
			if ctx.Err() == nil {
				acceptErr = fmt.Errorf("agent socket: %w", err)
			}
			break
		}
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			a.serveConn(ctx, conn)
		})
	}
	cancel()
	wg.Wait()
	a.reports.senders.Wait()
	a.close()
	return acceptErr
}

func (a *Agent) close() {
	a.nodes.close()
	a.upstream.close()
}

// backOffAccept reports whether a failed accept should be retried and, if so, pauses first.
func backOffAccept(ctx context.Context, log *slog.Logger, err error) bool {
	temporary := errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) ||
		errors.Is(err, syscall.ENOMEM) || errors.Is(err, syscall.ECONNABORTED)
	if !temporary {
		return false
	}
	log.Warn("agent: failed to accept connection; retrying", "err", err)
	select {
	case <-time.After(50 * time.Millisecond):
		return true
	case <-ctx.Done():
		return false
	}
}

// listen binds a temporary path and renames it into place, so that path always exists while an
// agent restarts.
func listen(path string) (*net.UnixListener, error) {
	if len(path)+len(".new") > maxSocketPath {
		return nil, fmt.Errorf("%s: longer than %d bytes: choose a shorter path", path, maxSocketPath-len(".new"))
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, err
	}
	dir, err := filepath.EvalSymlinks(filepath.Dir(path))
	if err != nil {
		return nil, err
	}
	// A user who could replace the socket would receive everyone's requests.
	if err := cmp.Or(owneddir.CheckPath(filepath.Dir(path)), owneddir.Check(dir)); err != nil {
		return nil, err
	}
	if conn, err := net.DialTimeout("unix", path, time.Second); err == nil {
		conn.Close()
		return nil, fmt.Errorf("%s: another agent is listening there; stop it or choose another path", path)
	}
	tmpPath := path + ".new"
	if err := os.Remove(tmpPath); err != nil && !os.IsNotExist(err) {
		return nil, err
	}
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: tmpPath, Net: "unix"})
	if err != nil {
		return nil, err
	}
	l.SetUnlinkOnClose(false) // the path may belong to the next agent by then
	if err := errors.Join(os.Chmod(tmpPath, 0o666), os.Rename(tmpPath, path)); err != nil {
		l.Close()
		return nil, err
	}
	return l, nil
}
