package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/urfave/cli/v2"

	"muster/agent"
	"muster/api/identity"
	"muster/api/pb"
	"muster/api/rpc"
	"muster/conf"
	"muster/internal/clock"
	"muster/internal/gctune"
	"muster/internal/logbuf"
	"muster/internal/loopback"
	"muster/internal/network"
	"muster/internal/nss"
	"muster/internal/owneddir"
	"muster/internal/panics"
	"muster/noded"
	"muster/noded/attempt/login"
	"muster/noded/hook/containerize"
)

// maxNodeProcs caps noded's GOMAXPROCS. A compute node's CPUs belong to its jobs, and the garbage
// collector uses a quarter of GOMAXPROCS.
const maxNodeProcs = 4

// controllersFile is the file in the certificate directory that lists the controllers that the
// cluster last announced.
const controllersFile = "controllers"

// nodedOptions holds the parsed flags of musterd noded.
type nodedOptions struct {
	gpuMonitor  string
	node        noded.Config
	certs       string
	controllers string
	login       bool
	steps       string
}

func nodedCommand() *cli.Command {
	var opts nodedOptions
	host, _ := os.Hostname()            // only a default; the name must match the certificate
	host, _, _ = strings.Cut(host, ".") // short name, as muster join uses
	return &cli.Command{
		Name:            "noded",
		Usage:           "run the daemon of a compute node or login host",
		HideHelpCommand: true,
		Flags: []cli.Flag{
			&cli.StringFlag{
				Name: "name", Value: host, Destination: &opts.node.Name,
				Usage: "`NAME` of this host in the cluster; must match its certificate",
			},
			&cli.StringFlag{
				Name: "data", Value: "/var/lib/muster/noded", Destination: &opts.node.DataDir,
				Usage: "data directory `DIR`; must not be shared with another node",
			},
			&cli.StringFlag{Name: "certs", Destination: &opts.certs, Usage: certsUsage},
			&cli.StringFlag{
				Name: "controllers", Destination: &opts.controllers,
				Usage: "comma-separated `HOST:PORT` addresses of one or more controllers; the others are discovered (required)",
			},
			&cli.StringFlag{
				Name: "socket", Value: "/run/muster/agent.sock", Destination: &opts.node.Socket,
				Usage: "`PATH` of the socket that commands on this host connect to",
			},
			&cli.StringFlag{
				Name: "conf", Destination: &opts.node.NodeParameters,
				Usage: "slurm.conf node `PARAMETERS` that override the detected values but not cluster.toml, such as \"Feature=a,b RealMemory=64000\"",
			},
			&cli.StringFlag{
				Name: "cgroup-parent", Destination: &opts.node.CgroupParent, DefaultText: "the daemon's own",
				Usage: "create the jobs' cgroups below `CGROUP`, a path as in /proc/PID/cgroup, in each hierarchy that has it",
			},
			&cli.StringFlag{
				Name: "declare", Destination: &opts.node.InventoryFile,
				Usage: "read the node's hardware from a JSON `FILE` instead of detecting it",
			},
			&cli.StringFlag{
				Name: "gpu-monitor", Destination: &opts.gpuMonitor,
				Usage: "`PROGRAM` that reports the GPUs' readings and errors, or none; gpu_monitor in cluster.toml overrides it", DefaultText: "chosen by the driver",
			},
			&cli.StringFlag{
				Name: "metrics", Value: ":6821", Destination: &opts.node.MetricsAddress,
				Usage: "`HOST:PORT` on which to serve Prometheus metrics, or none; port 0 picks a free port",
			},
			&cli.BoolFlag{
				Name: "dcgm-metrics", Value: true, Destination: &opts.node.DCGMMetrics,
				Usage: "also serve the GPU metrics under dcgm-exporter's names; turn off with --dcgm-metrics=false",
			},
			&cli.StringFlag{
				Name: "gpu-job-map", Destination: &opts.node.JobMapDir, DefaultText: "gpu-jobs in the data directory",
				Usage: "`DIR` in which to list the jobs on each GPU, for dcgm-exporter's --hpc-job-mapping-dir",
			},
			&cli.StringFlag{
				Name: "host-root", Value: "/", Destination: &opts.node.HostRoot,
				Usage: "`DIR` under which telemetry and health checks read sys, proc and dev/kmsg",
			},
			&cli.StringFlag{
				Name: "hostname", Destination: &opts.node.HostName,
				Usage: "host `NAME` that jobs see; requires root", DefaultText: "the declared or actual host name",
			},
			&cli.StringFlag{
				Name: "boot-id", Destination: &opts.node.BootID,
				Usage: "boot `ID` to report; jobs do not survive a change of it", DefaultText: "the kernel's",
			},
			&cli.BoolFlag{
				Name: "share-tmp", EnvVars: []string{"MUSTER_SHARE_TMP"}, Destination: &opts.node.SharesTmp,
				Usage: "leave jobs the host's /tmp, /var/tmp and /dev/shm, unless cluster.toml lists private directories",
			},
			&cli.BoolFlag{
				Name: "container", Destination: &opts.node.InContainer,
				Usage: "take over the cgroup of the container in which the daemon runs, and offer only that container's resources",
			},
			&cli.DurationFlag{
				Name: "grace", Destination: &opts.node.Grace,
				Usage: "`TIME` that jobs get to leave after SIGPWR, which ends them with the daemon; they outlive a SIGTERM",
			},
			&cli.StringFlag{
				Name: "steps", Value: ":0", Destination: &opts.steps,
				Usage: "`HOST:PORT` on which to accept steps from srun; port 0 picks a free port",
			},
			&cli.BoolFlag{
				Name: "login", Destination: &opts.login,
				Usage: "only forward commands and run no jobs; for login hosts, or a controller's host with its certificate",
			},
			logLevelFlag(),
		},
		Action: func(c *cli.Context) error {
			if err := opts.complete(c); err != nil {
				return err
			}
			gctune.SetPercent(nodedGCPercent)
			ctx, stop := notifyShutdown(c.Context)
			defer stop()
			return runNoded(ctx, &opts)
		},
	}
}

// notifyShutdown returns a context that SIGPWR ends with the cause noded.ErrShutdown. The caller must call stop.
func notifyShutdown(parent context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(parent)
	signaled, stopSignal := signal.NotifyContext(context.Background(), syscall.SIGPWR)
	context.AfterFunc(signaled, func() { cancel(noded.ErrShutdown) })
	return ctx, stopSignal
}

// complete validates the flags and derives the rest of the configuration from them.
func (opts *nodedOptions) complete(c *cli.Context) error {
	if err := checkUsage(c, "certs", "controllers"); err != nil {
		return err
	}
	if opts.node.NodeParameters != "" && opts.login {
		return errors.New("--conf cannot be combined with --login")
	}
	if err := conf.CheckNodeParameters(opts.node.NodeParameters); err != nil {
		return fmt.Errorf("--conf: %w", err)
	}
	level, err := parseLogLevel(c)
	if err != nil {
		return err
	}
	opts.node.Level = level
	opts.node.Certs = opts.certs
	if opts.node.MetricsAddress == "none" {
		opts.node.MetricsAddress = ""
	}
	if opts.gpuMonitor != "" {
		opts.node.GPUMonitor = []string{opts.gpuMonitor}
	}
	opts.node.Controllers, err = parseControllers(opts.controllers)
	if err != nil {
		return err
	}
	opts.node.LogBuffer = logbuf.New(os.Stderr)
	opts.node.Log = opts.node.LogBuffer.Logger(opts.node.Level).With("node", opts.node.Name)
	return nil
}

// parseControllers returns the addresses in the value of --controllers.
func parseControllers(list string) ([]string, error) {
	addrs := strings.Split(list, ",")
	for _, addr := range addrs {
		if _, _, err := net.SplitHostPort(addr); err != nil {
			return nil, fmt.Errorf("--controllers: %q: want HOST:PORT, such as c1:6817", addr)
		}
	}
	return addrs, nil
}

// runNoded runs noded and its agent until ctx is canceled. With --login it runs only the agent.
func runNoded(ctx context.Context, opts *nodedOptions) error {
	id, err := identity.Load(opts.certs)
	if err != nil {
		return err
	}
	want := identity.Compute
	if opts.login {
		want = identity.Login
	}
	if opts.login && (id.Role == identity.Controller || id.Role == identity.Remote) {
		want = id.Role // a controller's host, where admins act as root, or a remote host
	}
	if id.Role != want || id.Name != opts.node.Name {
		return fmt.Errorf("the certificate in %s belongs to %s, want one for %s %q", opts.certs, id, want, opts.node.Name)
	}
	opts.node.Panics = panics.NewGuard(opts.node.Log)
	transport := rpc.NewTransport(id)
	cfg := agent.Config{Socket: opts.node.Socket, Host: opts.node.Name, Identity: id, Network: transport.Network, Controllers: opts.node.Controllers, Log: opts.node.Log, Panics: opts.node.Panics}
	cfg.ReportsDir = cfg.Socket + ".reports"
	cfg.GrantsDir = cfg.Socket + ".grants"
	if cfg.BootID = opts.node.BootID; cfg.BootID == "" {
		if cfg.BootID, err = clock.BootID(); err != nil {
			return err
		}
	}
	cfg.Names = nss.NewResolver(nameService(ctx), time.Now)
	defer cfg.Names.Close()
	opts.node.Names = cfg.Names // a user whose job has started can then run srun during an outage of the directory
	cfg.ControllersFile = filepath.Join(opts.certs, controllersFile)
	cfg.AddressesFile = cfg.ControllersFile + ".ips"
	opts.node.Controllers = agent.KnownControllers(cfg.Controllers, cfg.ControllersFile)
	if !opts.login {
		opts.node.Logins = make(login.Requests)
		cfg.Adopt = opts.node.Logins.Adopt
		opts.node.Containers = new(containerize.Locator)
		cfg.ContainerStore = opts.node.Containers.Locate
	}
	a, err := agent.Listen(cfg)
	if err != nil {
		return err
	}
	if opts.login {
		return a.Serve(ctx)
	}
	runtime.GOMAXPROCS(min(runtime.GOMAXPROCS(0), maxNodeProcs))
	return runAgentAndNode(ctx, a, opts, transport)
}

// runAgentAndNode runs the agent and noded. When either one stops, the other is stopped too.
func runAgentAndNode(ctx context.Context, a *agent.Agent, opts *nodedOptions, transport rpc.Transport) error {
	cfg := opts.node
	if err := owneddir.EnsureAll(cfg.DataDir); err != nil { // serveSteps keeps a file there
		return fmt.Errorf("data directory: %w", err)
	}
	port, err := serveSteps(ctx, &cfg, opts.steps, transport)
	if err != nil {
		return err
	}
	defer port.Close()
	cfg.Dial = func(addr string) (pb.ControllerClient, io.Closer, error) {
		conn, err := transport.Dial(addr)
		if err != nil {
			return nil, nil, err
		}
		return pb.NewControllerClient(conn), conn, nil
	}
	cfg.DialWitness = func(name, addr string) (pb.WitnessClient, io.Closer, error) {
		conn, err := transport.DialNode(name, addr)
		if err != nil {
			return nil, nil, err
		}
		return pb.NewWitnessClient(conn), conn, nil
	}
	cfg.OnControllers = func(addrs []string) {
		if err := a.SetControllers(addrs); err != nil {
			cfg.Log.Warn("failed to update controller addresses", "err", err)
		}
	}
	cfg.OnRevoked = a.AddRevocations
	cfg.RunsStep = a.RunsStep
	cfg.Holds = a.Holds
	cfg.CheckStep = a.CheckStep
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	agentCtx, stopAgent := context.WithCancel(context.WithoutCancel(ctx))
	defer stopAgent()
	cfg.OnStop = stopAgent
	var errs [2]error
	var wg sync.WaitGroup
	for i, f := range []func() error{func() error { return a.Serve(agentCtx) }, func() error { return noded.Run(ctx, cfg) }} {
		wg.Go(func() {
			defer cancel()
			defer stopAgent()
			errs[i] = f()
		})
	}
	wg.Wait()
	return errors.Join(errs[:]...)
}

// serveSteps opens the step listener and records its addresses in cfg. If addr names no host, it
// advertises the local address used to reach the controllers.
func serveSteps(ctx context.Context, cfg *noded.Config, addr string, transport rpc.Transport) (*rpc.Listener, error) {
	port, err := listenSteps(cfg, addr, transport)
	if err != nil {
		return nil, fmt.Errorf("listen for steps: %w", err)
	}
	cfg.Steps = port.GRPC()
	cfg.Verify = func(message, signature, certificate []byte) error {
		return transport.Identity.Verify(message, signature, certificate, identity.Controller)
	}
	cfg.Port = uint32(port.Addr().(*net.TCPAddr).Port)
	host, _, err := net.SplitHostPort(addr)
	hosts := []string{host}
	if err != nil || host == "" || net.ParseIP(host).IsUnspecified() {
		hosts, err = ownAddresses(ctx, transport.Network, cfg.Controllers)
		if err != nil {
			err = fmt.Errorf("find the local address that reaches the controllers: %w; set it with --steps HOST:PORT", err)
			return nil, errors.Join(err, port.Close())
		}
	}
	// The node name stands for its addresses in cluster.toml, which agents try first.
	cfg.Addresses = append([]string{cfg.Name}, hosts...)
	return port, nil
}

// listenSteps listens on addr. With port 0 it first tries the port of the previous run, so that
// the clients of running steps can reconnect at once.
func listenSteps(cfg *noded.Config, addr string, transport rpc.Transport) (*rpc.Listener, error) {
	file := filepath.Join(cfg.DataDir, "steps.port")
	host, port, err := net.SplitHostPort(addr)
	if before, rerr := os.ReadFile(file); err == nil && port == "0" && rerr == nil {
		if l, err := transport.ListenNode(net.JoinHostPort(host, strings.TrimSpace(string(before))), cfg.Log); err == nil {
			return l, nil
		}
		cfg.Log.Warn("previous step port is in use; running steps reconnect once the controllers know the new one", "port", string(before))
	}
	l, err := transport.ListenNode(addr, cfg.Log)
	if err != nil {
		return nil, err
	}
	if err := os.WriteFile(file, []byte(strconv.Itoa(l.Addr().(*net.TCPAddr).Port)), 0o600); err != nil {
		cfg.Log.Warn("failed to save the step port; running steps will take longer to reconnect when noded restarts", "err", err)
	}
	return l, nil
}

// ownAddresses returns the addresses at which other hosts reach this one. That is normally the one with which it reaches a
// controller. It is a loopback address only on a host that has no network.
func ownAddresses(ctx context.Context, hosts *network.Network, controllers []string) ([]string, error) {
	var errs error
	var self string // a controller on this host
	for _, c := range controllers {
		first, _, _ := strings.Cut(c, ",")
		targets, err := hosts.Resolve(ctx, first)
		if err != nil {
			errs = errors.Join(errs, err)
			continue
		}
		switch ip, err := network.SourceAddress(targets...); {
		case err != nil:
			errs = errors.Join(errs, err)
		case ip.IsLoopback(): // Debian and Ubuntu resolve a host's own name to 127.0.1.1
			self, _, _ = net.SplitHostPort(first)
		default:
			return []string{ip.String()}, nil
		}
	}
	if self == "" {
		return nil, errs
	}
	switch ip := network.PrimaryAddress(); {
	case ip == nil:
		return []string{self}, nil
	case loopback.IsHost(self):
		return []string{ip.String()}, nil
	default: // the cluster may be on another network than ip, but its hosts reach the controller
		return []string{ip.String(), self}, nil
	}
}
