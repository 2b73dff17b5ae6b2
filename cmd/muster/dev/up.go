package dev

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"muster/api"
	"muster/api/identity"
	"muster/conf"
	"muster/internal/sharedpath"
	"muster/job"
	"muster/noded/host/cgroup"
	"muster/partition"
)

// Options configures a new cluster. Zero values select defaults.
type Options struct {
	Dir         string
	Programs    string // directory of musterd and muster-shepherd
	Conf        string // cluster file that defines the nodes; optional
	Controllers int
	Nodes       int
	Empty       bool // declare no nodes
	CPUs        int
	MemoryMB    uint64
	GRES        []string
	Topology    string   // file that describes each node's GPU topology
	DomainSize  int      // nodes in each NVLink domain; 0 simulates none
	FirstPort   int      // of the controllers and the gateway; 0 chooses free ports
	Ctld        []string // extra arguments for musterd ctld
	// IsDefault makes the cluster the one that all users of the host reach without MUSTER_SOCKET.
	IsDefault bool
	WebURL    string // web.url of the cluster file; optional
	EditHosts bool   // see Cluster.EditsHosts
	Defaults  string `json:",omitzero"` // key defaults of the cluster file; optional
}

// Up creates and starts a cluster, and returns when it accepts jobs. On error it removes
// everything except the logs.
func Up(ctx context.Context, o Options) (*Cluster, error) {
	dir, err := filepath.Abs(o.Dir)
	if err != nil {
		return nil, err
	}
	if _, err := os.Stat(filepath.Join(dir, stateFile)); err != nil {
		if err := checkDirUnused(dir); err != nil {
			return nil, err
		}
	}
	if err := checkPrograms(o.Programs); err != nil {
		return nil, err
	}
	if err := checkMount(dir); err != nil {
		return nil, err
	}
	if err := sharedpath.MkdirAll(filepath.Join(dir, "log"), 0o755); err != nil {
		return nil, err
	}
	lock, err := lockDir(dir)
	if err != nil {
		return nil, err
	}
	defer lock.Close()
	if _, err := os.Stat(filepath.Join(dir, stateFile)); err == nil {
		return nil, fmt.Errorf("a cluster already exists in %s; restart it with muster dev start --dir %s, or remove it with muster dev down", dir, dir)
	}
	c := &Cluster{Dir: dir, EditsHosts: o.EditHosts, programs: o.Programs, started: map[*Daemon]bool{}}
	if err := c.create(o); err != nil {
		return nil, errors.Join(err, c.Down())
	}
	for _, d := range c.Daemons {
		if d.Cloud {
			continue
		}
		var extraArgs []string
		if d.Kind == kindController {
			extraArgs = []string{"--bootstrap"}
		}
		if err := c.start(d, extraArgs...); err != nil {
			return nil, errors.Join(err, c.Down())
		}
	}
	if err := c.save(); err != nil {
		return nil, errors.Join(err, c.Down())
	}
	if err := c.waitReady(ctx); err != nil {
		return nil, errors.Join(err, c.Down())
	}
	if o.IsDefault {
		if err := c.linkDefaultSocket(); err != nil {
			return nil, errors.Join(fmt.Errorf("--default-socket needs root, and a host without another cluster: %w", err), c.Down())
		}
	}
	c.Created = o.fingerprint()
	if err := errors.Join(c.save(), c.markReady()); err != nil {
		return nil, errors.Join(err, c.Down())
	}
	return c, nil
}

// create writes the configuration, certificates and directories that the daemons need.
func (c *Cluster) create(o Options) error {
	if err := c.makeSocketDir(); err != nil {
		return err
	}
	if err := c.save(); err != nil { // lets Down clean up if a later step fails
		return err
	}
	file, err := c.writeClusterFile(o)
	if err != nil {
		return err
	}
	c.Name = file.Cluster.Name
	for _, d := range file.Controllers {
		c.Daemons = append(c.Daemons, &Daemon{Kind: kindController, Name: d.Name, Port: int(d.Port), HTTPPort: int(d.HTTPPort)})
	}
	for _, n := range file.Cluster.Nodes {
		c.Daemons = append(c.Daemons, newNodeDaemon(&n))
	}
	c.Daemons = append(c.Daemons, &Daemon{Kind: kindLogin, Name: kindLogin})
	ca, err := identity.NewAuthority(c.Name, time.Now())
	if err != nil {
		return err
	}
	if err := os.MkdirAll(c.AuthorityDir(), 0o700); err != nil {
		return err
	}
	if err := ca.Save(c.AuthorityDir()); err != nil {
		return err
	}
	for _, d := range c.Daemons {
		if err := c.prepareDaemon(d, ca); err != nil {
			return fmt.Errorf("%s %s: %w", d.Kind, d.Name, err)
		}
		if d.Kind == kindController {
			d.Args = append(d.Args, o.Ctld...)
		}
	}
	if err := c.addGateway(file.Cluster.Gateway.URL); err != nil {
		return err
	}
	if err := errors.Join(c.writeRebootProgram(), c.writePowerPrograms()); err != nil {
		return err
	}
	if err := c.writeDeclarations(file, o.Topology); err != nil {
		return err
	}
	return c.buildRacks(o.DomainSize)
}

func newNodeDaemon(n *partition.Node) *Daemon {
	return &Daemon{Kind: kindNode, Name: n.Name, BootID: newBootID(), Cloud: n.Flags&partition.NodeCloud != 0}
}

// prepareDaemon creates a daemon's directories and certificate, and sets its arguments.
func (c *Cluster) prepareDaemon(d *Daemon, ca *identity.Authority) error {
	home := c.daemonDir(d)
	data := filepath.Join(home, "data")
	certs := filepath.Join(home, "certs")
	// Other users' jobs traverse a node's directory to reach their scripts.
	if err := os.MkdirAll(data, 0o711); err != nil {
		return err
	}
	role := identity.Compute
	switch d.Kind {
	case kindController:
		role = identity.Controller
		if err := os.MkdirAll(certs, 0o700); err != nil {
			return err
		}
		if err := ca.Save(certs); err != nil {
			return err
		}
	case kindLogin:
		role = identity.Login
	}
	if err := ca.Issue(certs, role, d.Name, time.Now()); err != nil {
		return err
	}
	d.Args = c.daemonArgs(d)
	return nil
}

// daemonArgs returns the arguments of musterd for a daemon.
func (c *Cluster) daemonArgs(d *Daemon) []string {
	data := filepath.Join(c.daemonDir(d), "data")
	certs := filepath.Join(c.daemonDir(d), "certs")
	switch d.Kind {
	case kindController:
		return []string{"ctld", "--name", d.Name, "--certs", certs, "--data", data, "--listen", loopback(d.Port), "--conf", c.File(), "--allow-root"}
	case kindNode:
		return []string{"noded", "--name", d.Name, "--certs", certs, "--data", data, "--controllers", c.controllerAddresses(),
			"--socket", c.Socket(d.Name), "--declare", c.declarationPath(d.Name), "--steps", loopback(0), "--metrics", loopback(0)}
	}
	return []string{"noded", "--name", d.Name, "--certs", certs, "--login", "--controllers", c.controllerAddresses(), "--socket", c.LoginSocket()}
}

// controllerAddresses returns the comma-separated addresses of the controllers.
func (c *Cluster) controllerAddresses() string {
	var out []string
	for _, d := range c.daemonsOfKind(kindController) {
		out = append(out, loopback(d.Port))
	}
	return strings.Join(out, ",")
}

func loopback(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

// makeSocketDir creates the directory for the agent sockets. If possible it is outside Dir, which may be too
// long for the 107-byte limit on socket paths.
func (c *Cluster) makeSocketDir() error {
	parent := os.TempDir()
	if os.Geteuid() == 0 {
		parent = filepath.Dir(api.DefaultSocket)
	} else if len(parent) > 60 {
		parent = "/tmp"
	}
	if mountFlags(parent)&unix.ST_RDONLY != 0 {
		parent = c.Dir
	}
	if err := os.MkdirAll(parent, 0o755); err != nil {
		return err
	}
	dir, err := os.MkdirTemp(parent, "dev-")
	if err != nil {
		return fmt.Errorf("create socket directory: %w", err)
	}
	c.Sockets = dir
	return os.Chmod(dir, 0o755)
}

// linkDefaultSocket points the default socket path at the cluster, unless another agent has it.
func (c *Cluster) linkDefaultSocket() error {
	if _, err := os.Stat(api.DefaultSocket); errors.Is(err, os.ErrNotExist) {
		os.Remove(api.DefaultSocket) // a stale link; creating the new one reports any problem
	}
	c.Link = api.DefaultSocket
	return os.Symlink(c.LoginSocket(), c.Link)
}

// choosePorts returns n consecutive ports from first or, if that is 0, n free ports.
func choosePorts(first, n int) ([]int, error) {
	if first == 0 {
		return freePorts(n)
	}
	if first > math.MaxUint16-n+1 {
		return nil, fmt.Errorf("--port %d: the controllers and the gateway need %d ports, and the highest is %d", first, n, math.MaxUint16)
	}
	ports := make([]int, n)
	for i := range ports {
		ports[i] = first + i
	}
	return ports, nil
}

// freePorts returns n unused loopback ports below the kernel's ephemeral range, and outside that of jobs, so that a
// restarted controller can reclaim its port.
func freePorts(n int) ([]int, error) {
	var ports []int
	for tries := 0; len(ports) < n; tries++ {
		if tries == 1000 {
			return nil, errors.New("no free port on 127.0.0.1 between 20000 and 32000")
		}
		port := 20000 + rand.IntN(12000)
		if job.FirstPort <= port && port <= job.LastPort {
			continue
		}
		l, err := net.Listen("tcp", loopback(port))
		if err != nil {
			continue
		}
		defer l.Close() // held until all are found, to avoid duplicates
		ports = append(ports, port)
	}
	return ports, nil
}

// setDefaults fills in unset options with nodes that share what this process may use of the host.
func (o *Options) setDefaults() error {
	allowance, err := cgroup.OwnAllowance()
	if err != nil {
		return err
	}
	o.Nodes = cmp.Or(o.Nodes, 4)
	o.Controllers = cmp.Or(o.Controllers, 3)
	cpus, memoryMB := nodeSize(o.Nodes, runtime.NumCPU(), cgroup.HostMemoryMB(), allowance)
	o.CPUs = cmp.Or(o.CPUs, cpus)
	o.MemoryMB = cmp.Or(o.MemoryMB, memoryMB)
	return nil
}

// nodeSize gives each of some nodes all of the CPUs and an equal share of the memory. Many nodes may overcommit a host's
// memory, to stay useful, but not a container's.
func nodeSize(nodes, hostCPUs int, hostMB uint64, allowance cgroup.Allowance) (cpus int, memoryMB uint64) {
	cpus, allowedMB := allowance.Limit(hostCPUs, hostMB)
	if allowedMB < hostMB {
		return cpus, max(allowedMB/uint64(nodes), 1)
	}
	return cpus, max(hostMB/uint64(nodes), 1000)
}

// writeClusterFile writes cluster.toml and returns it parsed.
func (c *Cluster) writeClusterFile(o Options) (*conf.File, error) {
	text, err := generateConfig(o)
	if o.Conf != "" {
		text, err = adaptConfig(o)
	}
	if err != nil {
		return nil, err
	}
	if o.Defaults != "" {
		text = []byte(conf.SetString(string(text), "defaults", o.Defaults))
	}
	if o.WebURL != "" {
		text = []byte(withWebURL(string(text), o.WebURL))
	}
	path := c.File()
	if err := os.WriteFile(path, text, 0o644); err != nil {
		return nil, err
	}
	return c.load()
}

// load parses the cluster's cluster.toml.
func (c *Cluster) load() (*conf.File, error) {
	file, err := conf.Load(c.File())
	if err != nil {
		return nil, err
	}
	if _, taken := file.Node(kindLogin); taken {
		return nil, fmt.Errorf("the name %s is reserved for the development cluster's login host; rename the node", kindLogin)
	}
	return file, nil
}
