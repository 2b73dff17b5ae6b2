package schedules

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"muster/agent"
	"muster/api"
	"muster/api/identity"
	"muster/ctld"
	"muster/internal/network"
	"muster/internal/nss"
	"muster/partition"
	"muster/test/framework/fakenodes/swarm"
	"muster/test/framework/nsstest"
	"muster/test/framework/simnet"
)

// The hosts. No fault cuts the observer off; it tells the schedule who leads.
var (
	controllers = []string{"c1", "c2", "c3"}
	nodes       = []string{"n1", "n2", "n3"}
	logins      = []string{"l1", "l2"}
	allHosts    = slices.Concat(controllers, nodes, logins, []string{observer})
)

const (
	observer    = "admin"
	agentPort   = ":1"
	userID      = 1001
	nodeTimeout = 5 * time.Minute // the default
)

const clusterFile = `name = "schedules"
[[controller]]
name = "c1"
[[controller]]
name = "c2"
[[controller]]
name = "c3"
[[node]]
names = "n[1-3]"
cpus = 64
memory = "64G"
`

var controllerAddresses = []string{"c1:6817", "c2:6817", "c3:6817"}

// cluster runs the daemons of all hosts. It is safe for concurrent use, but each host must be started and stopped in turn.
type cluster struct {
	t         *testing.T
	dir       string
	log       *slog.Logger
	network   *simnet.Network
	authority *identity.Authority
	users     *nsstest.Directory
	disks     map[string]*disk // by controller
	onLaunch  func(*daemon, swarm.Launch)

	isShutDown atomic.Bool

	mu      sync.Mutex
	daemons map[string]*daemon // the latest of each host
	boots   int
}

// daemon is one run of a host's daemon.
type daemon struct {
	host  *simnet.Host
	node  *swarm.Swarm // nil on other hosts
	alive context.Context
	stop  context.CancelFunc
	done  chan struct{}
}

func newCluster(t *testing.T, log *slog.Logger, onLaunch func(*daemon, swarm.Launch)) *cluster {
	c := &cluster{t: t, dir: t.TempDir(), log: log, network: simnet.New(), users: new(nsstest.Directory), onLaunch: onLaunch,
		disks: map[string]*disk{}, daemons: map[string]*daemon{}}
	c.network.Declare(allHosts...)
	c.users.SetUser(userID, "alice")
	var err error
	c.authority, err = identity.NewAuthority("schedules", time.Now())
	c.check(err)
	c.check(os.WriteFile(filepath.Join(c.dir, "cluster.toml"), []byte(clusterFile), 0o600))
	for _, name := range controllers {
		c.disks[name] = new(disk)
		c.check(c.authority.Issue(c.certs(name), identity.Controller, name, time.Now()))
	}
	for _, name := range append(slices.Clone(logins), observer) {
		c.check(c.authority.Issue(c.certs(name), identity.Login, name, time.Now()))
	}
	return c
}

// check reports a failure of the test's own machinery.
func (c *cluster) check(err error) {
	if err != nil {
		panic(err)
	}
}

func (c *cluster) certs(name string) string { return filepath.Join(c.dir, name+"-certs") }

func (c *cluster) daemon(name string) *daemon {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.daemons[name]
}

// start boots a host that is not running.
func (c *cluster) start(name string) {
	d := &daemon{host: c.network.Boot(name), done: make(chan struct{})}
	d.alive, d.stop = context.WithCancel(context.Background())
	var run func() error
	switch {
	case slices.Contains(controllers, name):
		run = c.newController(name, d)
	case slices.Contains(nodes, name):
		run = c.newNode(name, d)
	default:
		run = c.newAgent(name, d)
	}
	c.mu.Lock()
	c.daemons[name] = d
	c.mu.Unlock()
	go func() {
		defer close(d.done)
		if err := run(); d.alive.Err() == nil {
			c.t.Errorf("the daemon of %s has exited by itself: %v", name, err)
		}
	}()
}

func (c *cluster) newController(name string, d *daemon) func() error {
	cfg := ctld.Config{
		Bootstrap: true,
		Name:      name, Data: filepath.Join(c.dir, name), Certs: c.certs(name), File: filepath.Join(c.dir, "cluster.toml"),
		NameService: c.users, Network: network.New(d.host), Log: c.log,
		Disk: diskOfRun{c.disks[name], d.alive},
	}
	return func() error { return ctld.Run(d.alive, cfg) }
}

func (c *cluster) newNode(name string, d *daemon) func() error {
	c.mu.Lock()
	c.boots++
	boot := fmt.Sprint("-", c.boots)
	c.mu.Unlock()
	size := partition.Hardware{CPUs: 64, Sockets: 1, CoresPerSocket: 64, ThreadsPerCore: 1, MemoryMB: 64 << 10}
	hosts := network.New(d.host)
	for _, address := range controllerAddresses {
		hosts.Prefetch(address) // as the agent of a real node does
	}
	var err error
	d.node, err = swarm.NewWithConfig(swarm.Config{
		Authority: c.authority, Controllers: controllerAddresses, Network: hosts, Boot: boot, Log: c.log.With("node", name),
		Nodes: []partition.Node{{Name: name, Declared: size}}, OnLaunch: func(l swarm.Launch) { c.onLaunch(d, l) },
	})
	c.check(err)
	return func() error {
		d.node.Run(d.alive, 1)
		return nil
	}
}

func (c *cluster) newAgent(name string, d *daemon) func() error {
	id, err := identity.Load(c.certs(name))
	c.check(err)
	listener, err := d.host.Listen(agentPort)
	c.check(err)
	names := nss.NewResolver(c.users, time.Now)
	a, err := agent.New(agent.Config{
		Host: name, BootID: name, Identity: id, Controllers: controllerAddresses, Names: names, Network: network.New(d.host), Log: c.log.With("agent", name),
	}, userListener{listener})
	c.check(err)
	return func() error {
		defer names.Close()
		return a.Serve(d.alive)
	}
}

// stop ends a host's daemon as if it had been killed, or its host had lost power. Its files stay as they are.
func (c *cluster) stop(name string, how stopKind) {
	d := c.daemon(name)
	if how == killed {
		d.host.Kill()
	} else {
		d.host.PowerOff()
	}
	d.stop()
}

// shutDown stops all hosts, and waits until their goroutines have ended. Commands that are still waiting fail.
func (c *cluster) shutDown() {
	c.isShutDown.Store(true)
	for _, name := range allHosts {
		c.stop(name, killed)
	}
	for _, name := range allHosts {
		<-c.daemon(name).done
	}
	time.Sleep(time.Minute) // for lookups, and for Raft's connections
}

// connect returns the client of a command that runs on a login host.
func (c *cluster) connect(name string) *api.Client {
	return api.NewWithDialer(name, func(string, time.Duration) (api.Conn, error) {
		if c.isShutDown.Load() {
			return nil, syscall.ENOENT
		}
		return c.daemon(name).host.Dial(context.Background(), agentPort)
	})
}

// leader returns the controller that leads, or "" if none does.
func (c *cluster) leader() string {
	client := c.connect(observer)
	defer client.Close()
	var status api.PingReply
	if err := api.MethodPing.Invoke(client, nil, &status); err != nil {
		return ""
	}
	return status.Leader()
}

// userListener attributes all connections to one user.
type userListener struct{ inner net.Listener }

func (l userListener) Close() error { return l.inner.Close() }

func (l userListener) Accept() (agent.ClientConn, error) {
	conn, err := l.inner.Accept()
	return userConn{conn}, err
}

type userConn struct{ net.Conn }

func (userConn) Credentials() (agent.Credentials, error) {
	return agent.Credentials{UID: userID, GID: userID}, nil
}

// disk is a controller's disk, which can hang or be slow.
type disk struct {
	mu      sync.Mutex
	thawed  chan struct{} // nil unless it hangs
	latency time.Duration
}

func (d *disk) set(hangs bool, latency time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.latency = latency
	switch {
	case hangs && d.thawed == nil:
		d.thawed = make(chan struct{})
	case !hangs && d.thawed != nil:
		close(d.thawed)
		d.thawed = nil
	}
}

// diskOfRun is a disk as one run of a daemon sees it. A dead daemon waits for nothing.
type diskOfRun struct {
	disk  *disk
	alive context.Context
}

func (d diskOfRun) Wait() {
	d.disk.mu.Lock()
	thawed, latency := d.disk.thawed, d.disk.latency
	d.disk.mu.Unlock()
	if thawed != nil {
		select {
		case <-thawed:
		case <-d.alive.Done():
		}
	}
	if latency > 0 {
		select {
		case <-time.After(latency):
		case <-d.alive.Done():
		}
	}
}

// newLog returns a logger whose lines begin with the seconds since its creation.
func newLog(to io.Writer) *slog.Logger {
	start := time.Now()
	return slog.New(slog.NewTextHandler(to, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Value.Kind() == slog.KindTime {
			return slog.String(a.Key, fmt.Sprintf("%.3f", a.Value.Time().Sub(start).Seconds()))
		}
		return a
	}}))
}
