package noded

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"muster/agent"
	"muster/agent/hostcheck"
	"muster/api"
	"muster/api/pb"
	"muster/api/rpc"
	"muster/health"
	"muster/internal/atomicfile"
	"muster/internal/clock"
	"muster/internal/logbuf"
	"muster/internal/nss"
	"muster/internal/owneddir"
	"muster/internal/panics"
	"muster/job"
	"muster/noded/attempt"
	"muster/noded/attempt/journal"
	"muster/noded/attempt/launch"
	"muster/noded/attempt/login"
	"muster/noded/attempt/spool"
	"muster/noded/command"
	"muster/noded/container"
	"muster/noded/data/cache"
	"muster/noded/data/joboutput"
	"muster/noded/data/postmortem"
	"muster/noded/health/healthcheck"
	"muster/noded/health/nodehealth"
	"muster/noded/hook"
	"muster/noded/hook/containerize"
	"muster/noded/hook/endpoint"
	"muster/noded/hook/hang"
	"muster/noded/hook/imex"
	"muster/noded/hook/lease"
	"muster/noded/hook/ownname"
	"muster/noded/hook/scratch"
	"muster/noded/hook/snapshot"
	"muster/noded/host/cgroup"
	"muster/noded/host/hardware"
	"muster/noded/host/inventory"
	"muster/noded/link"
	"muster/noded/loop"
	"muster/noded/shepherd"
	"muster/noded/shepherd/shepherdlink"
	"muster/noded/steps"
	"muster/noded/telemetry"
	"muster/noded/telemetry/energy"
	"muster/noded/telemetry/exporter"
	"muster/noded/telemetry/jobusage"
)

// Config configures a node daemon.
type Config struct {
	Name        string   // node name, as in its certificate
	DataDir     string   // used by this daemon only; see package owneddir for the rule on its path
	Controllers []string // initial host:port addresses; controllers supply the rest
	// Dial connects to a controller.
	Dial func(addr string) (pb.ControllerClient, io.Closer, error)
	// DialWitness connects to the named node at one of its addresses.
	DialWitness func(name, addr string) (pb.WitnessClient, io.Closer, error)
	// OnControllers, if set, is called when the list of controller addresses changes.
	OnControllers func([]string)
	// OnRevoked, if set, is called with certificate revocations to add to those already known.
	OnRevoked func([]*pb.Revocation)
	// OnStop, if set, is called when the daemon stops serving steps, a moment after it was asked to stop.
	OnStop func()
	// NodeParameters are parameters of a NodeName line in slurm.conf, which override the detected hardware.
	NodeParameters string
	Socket         string // path of the agent's socket, passed to jobs as MUSTER_SOCKET
	InventoryFile  string // file that declares the node's hardware; "" detects it
	HostName       string // host name seen by jobs (own UTS namespace, root only); "" keeps it
	BootID         string // "" uses the kernel's boot ID
	CgroupParent   string // cgroup below which jobs run (see cgroup.Open); "" uses the daemon's own
	Shepherd       string // path of muster-shepherd; "" looks next to this executable
	NVML           string // path of muster-nvml; "" looks next to this executable
	Certs          string // certificate directory, for muster doctor
	// GPUMonitor is the command line of the GPU monitor (see package gpumon), unless cluster.toml
	// names one. If both are empty, the monitor is chosen by the installed driver.
	GPUMonitor []string
	// JobMapDir is the directory in which the jobs on each GPU are listed for dcgm-exporter; ""
	// means gpu-jobs in DataDir.
	JobMapDir string
	// MetricsAddress is the HOST:PORT of the node's HTTP metrics; "" serves none.
	MetricsAddress string
	DCGMMetrics    bool // the metrics include dcgm-exporter's names
	// HostRoot is the directory under which telemetry and health checks find sys, proc and
	// dev/kmsg; "" means /. Development clusters use it for simulated hardware.
	HostRoot  string
	Addresses []string
	Port      uint32

	// InContainer means that the daemon's cgroup is that of a container, which it may rearrange; see cgroup.OpenInContainer.
	// The node offers only the devices that the container was given.
	InContainer bool
	// SharesTmp leaves jobs the node's temporary directories, unless cluster.toml lists private ones.
	SharesTmp bool
	// Grace is how long jobs may take to leave; see ErrShutdown.
	Grace time.Duration

	MaxPIDs uint64 // process limit per job; 0 uses launch.DefaultMaxPIDs
	// Steps accepts step connections from agents. If it is nil, no steps are served.
	Steps net.Listener
	// RunsStep, if set, reports whether a local process is running a step through the agent, as
	// srun does.
	RunsStep func(pid int) bool
	// Holds returns the allocations that local commands hold through the agent. It may be nil.
	Holds func() *api.HostHeartbeat
	// CheckStep is that of steps.Config.
	CheckStep func(context.Context, *api.StepCheckRequest) []api.LostNode
	// Names is the node's name service.
	Names *nss.Resolver
	// Logins delivers login adoption requests. It may be nil.
	Logins login.Requests
	// Containers receives the settings with which the agent answers the enroot command. It may be nil.
	Containers *containerize.Locator
	// Verify checks that a message was signed by a controller.
	Verify func(message, signature, certificate []byte) error
	Log    *slog.Logger
	// Panics recovers from panics in the work for one job or request. nil creates a guard for Log.
	Panics *panics.Guard
	// Level, if set, is the level of Log, which the leader can change (scontrol setdebug).
	Level *slog.LevelVar
	// LogBuffer, if set, holds the recent output of Log for `muster logs --daemons`.
	LogBuffer *logbuf.Log
}

// setDefaults fills in the fields whose zero value stands for a default.
func (cfg *Config) setDefaults() (err error) {
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	if cfg.Panics == nil {
		cfg.Panics = panics.NewGuard(cfg.Log)
	}
	if cfg.DataDir, err = filepath.Abs(cfg.DataDir); err != nil { // jobs get paths below it
		return fmt.Errorf("data directory: %w", err)
	}
	self, err := os.Executable()
	if err != nil && cfg.Shepherd == "" {
		return fmt.Errorf("locate muster-shepherd: %w", err)
	}
	cfg.Shepherd = cmp.Or(cfg.Shepherd, filepath.Join(filepath.Dir(self), "muster-shepherd"))
	cfg.NVML = cmp.Or(cfg.NVML, filepath.Join(filepath.Dir(self), "muster-nvml")) // without self, it is looked up in PATH
	cfg.JobMapDir = cmp.Or(cfg.JobMapDir, filepath.Join(cfg.DataDir, "gpu-jobs"))
	if cfg.MaxPIDs == 0 {
		cfg.MaxPIDs = launch.DefaultMaxPIDs(os.DirFS("/proc/sys/kernel"))
	}
	if cfg.BootID != "" {
		return nil
	}
	cfg.BootID, err = clock.BootID()
	return err
}

// Node is a running node daemon: its components, and the wiring between them.
type Node struct {
	cfg     Config
	started time.Time
	loop    *loop.Loop

	journal   *journal.Journal
	records   *journal.Launches
	inherited []journal.Record // launch records left by the previous noded process
	spool     *spool.Dir
	tree      *cgroup.Tree // nil if cgroups are unavailable
	treeErr   error        // why tree is nil or lacks a controller
	cache     *cache.Manager
	usage     *jobusage.Recorder

	link        *link.Link
	leaderClock link.LeaderClock
	applied     applied
	stopAt      time.Time                  // on the leader's clock; zero unless the node is shutting down. Owned by the event loop.
	history     atomic.Pointer[pb.History] // of the latest desired state; nil if there is none
	shepherd    *shepherdlink.Link
	hasViews    atomic.Bool // the shepherd can mount the views of snapshots
	canMount    atomic.Bool // the shepherd can create mount namespaces

	machine  *hardware.Machine
	checks   *nodehealth.Checks
	problems *nodehealth.Problems
	prober   *nodehealth.Prober
	exporter *exporter.Exporter // nil if no metrics are served

	containers *containerize.Check

	preparer  *launch.Preparer
	hooks     []hook.Provider
	leases    *lease.Provider // one of hooks
	poller    *lease.Poller
	hangs     *hang.Provider // one of hooks
	endpoints *endpoint.Provider
	snapshots *snapshot.Provider
	ownName   *ownname.Provider
	scratch   *scratch.Provider // one of hooks
	channels  *imex.Provider    // one of hooks
	examiner  *postmortem.Examiner
	attempts  *attempt.Set
	commands  *command.Executor
	logins    *login.Adopter

	hasScratchBase bool // setScratchBase has run; owned by the event loop
}

// Run runs a node daemon until ctx is canceled. Running jobs are not affected when it returns, except
// after ErrShutdown.
func Run(ctx context.Context, cfg Config) error {
	n, err := open(cfg)
	if err != nil {
		return fmt.Errorf("node %s: %w", cfg.Name, err)
	}
	return n.run(ctx)
}

// open initializes a Node from local state. It connects to the shepherd and a controller only for announceStart.
func open(cfg Config) (*Node, error) {
	if err := cfg.setDefaults(); err != nil {
		return nil, err
	}
	if err := owneddir.EnsureAll(cfg.DataDir); err != nil {
		return nil, fmt.Errorf("data directory: %w", err)
	}
	n := &Node{cfg: cfg, started: time.Now(), loop: loop.New(cfg.Panics)}
	var err error
	if n.journal, err = journal.Open(cfg.DataDir); err != nil {
		return nil, err
	}
	if n.spool, err = spool.Open(cfg.DataDir, cfg.BootID, cfg.Log); err == nil {
		n.records, n.inherited, err = journal.OpenLaunches(cfg.DataDir, cfg.BootID, cfg.Log)
	}
	if err != nil {
		n.journal.Close()
		return nil, err
	}
	n.loadHistory()
	n.link = link.New(link.Config{
		Controllers: cfg.Controllers, Dial: cfg.Dial, OnControllers: n.saveControllers, Loop: n.loop, Log: cfg.Log,
		Hello: n.hello, Heartbeat: n.heartbeat, Receive: n.handleMessage,
	})
	n.announceStart()
	inv, err := cfg.detectInventory()
	if err != nil {
		n.journal.Close()
		n.close()
		return nil, err
	}
	n.cfg.HostName = cmp.Or(cfg.HostName, inv.HostName)
	n.openCgroups()
	n.wireShepherd()
	if err = n.wireHealth(inv); err == nil {
		err = n.wireAttempts(inv)
	}
	if err != nil {
		n.journal.Close()
		n.close()
		return nil, err
	}
	return n, nil
}

// detectInventory returns the hardware that the node may use. Outside a container, that is the whole machine.
func (cfg *Config) detectInventory() (*inventory.Inventory, error) {
	inv, err := inventory.Detect(cfg.HostRoot, cfg.InventoryFile)
	if err != nil || cfg.InventoryFile != "" || !cfg.InContainer {
		return inv, err
	}
	allowance, err := cgroup.OwnAllowance()
	if err != nil {
		return nil, err
	}
	return inv.Within(allowance)
}

func (n *Node) close() {
	n.records.Close()
	if n.tree != nil {
		n.tree.Close()
	}
}

// openCgroups creates the node's cgroup directories and saves their paths, for the next noded
// process and for tools that kill all jobs of the node.
func (n *Node) openCgroups() {
	log := n.cfg.Log
	file := filepath.Join(n.cfg.DataDir, "cgroups")
	saved, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		log.Warn("failed to read saved cgroup paths", "err", err)
	}
	name := agent.CgroupPrefix + n.cfg.Name + "_" + n.journal.ID[:8]
	if !strings.Contains(string(saved), name) { // the file is a copy, and those cgroups may hold the original's jobs
		saved = nil
	}
	dirs := strings.Split(strings.TrimSpace(string(saved)), "\n")
	if n.cfg.InContainer && n.cfg.CgroupParent == "" {
		n.tree, n.treeErr = cgroup.OpenInContainer(name, dirs)
	} else {
		n.tree, n.treeErr = cgroup.Open(n.cfg.CgroupParent, name, dirs)
	}
	if n.treeErr != nil {
		n.tree = nil
		log.Info("cgroups unavailable; tracking jobs by process group and polling their memory")
		return
	}
	n.treeErr = n.tree.LimitsError()
	if err := n.tree.DeviceRulesError(); err != nil {
		log.Warn("cannot confine jobs to their devices", "err", err)
	}
	if err := atomicfile.Write(file, []byte(strings.Join(n.tree.BaseDirs(), "\n")+"\n"), 0o600); err != nil {
		log.Warn("failed to save cgroup paths", "err", err)
	}
}

// wireShepherd creates the connection to the shepherd.
func (n *Node) wireShepherd() {
	cfg := &n.cfg
	n.shepherd = shepherdlink.New(shepherdlink.Config{
		Program: cfg.Shepherd, DataDir: cfg.DataDir, HostName: cfg.jobHostName(), Loop: n.loop, Log: cfg.Log,
		OnConnect: func(w *shepherd.Welcome) {
			n.leases.ShepherdConnected(w)
			n.canMount.Store(w.SupportsMountNamespaces)
			n.hasViews.Store(w.SupportsViews)
		},
		OnReconnect: func(w *shepherd.Welcome) { n.attempts.Resync(w) },
		OnDeath:     func() { n.attempts.HandleShepherdDeath() },
		OnError:     func(err error) { n.prober.RecordFault(nil, err) },
		OnEvent: func(e *shepherd.Event) {
			switch {
			case e.Joined != nil:
				n.logins.HandleJoined(e.Joined)
			case e.Extension != nil:
				n.leases.SetExtension(*e.Extension)
			case e.Vouching != nil:
				n.leases.SetVouching(*e.Vouching)
			case e.LeaseAdded != nil:
				n.leases.Confirm(*e.LeaseAdded)
			default:
				n.attempts.HandleShepherdEvent(e)
			}
		},
	})
}

// wireHealth creates the components that watch the machine.
func (n *Node) wireHealth(inv *inventory.Inventory) (err error) {
	cfg := &n.cfg
	n.machine, err = hardware.New(hardware.Config{
		DataDir: cfg.DataDir, JobMapDir: cfg.JobMapDir, HostRoot: cfg.HostRoot, NVML: cfg.NVML, GPUMonitor: cfg.GPUMonitor,
		BootID: cfg.BootID, IsDeclared: cfg.InventoryFile != "", InContainer: cfg.InContainer, Tree: n.tree, Loop: n.loop, Save: n.loop.Save, Log: cfg.Log,
		Launches: func() []*pb.Launch { return n.attempts.Launches() },
		OnChange: n.link.Reconnect,
		OnDevices: func(findings []health.Finding) {
			n.checks.Reporter.Set("gpu-driver", findings)
			n.problems.Record(nodehealth.Devices, n.machine.CheckDevices())
		},
	}, inv)
	if err != nil {
		return err
	}
	n.checks = nodehealth.OpenChecks(nodehealth.ChecksConfig{
		Host:    healthcheck.Host{Node: cfg.Name, Socket: cfg.Socket, HostName: cfg.jobHostName()},
		DataDir: cfg.DataDir, BootID: cfg.BootID, HostRoot: cfg.HostRoot, Sampler: n.machine.Sampler, Inventory: n.machine.Inventory,
		AwaitDevices: n.machine.AwaitDevices, RecheckDevices: n.machine.Recheck, JobMap: n.machine.JobMap, Names: cfg.Names,
		LeaderNow: n.leaderClock.Now, Send: n.link.Send, Log: cfg.Log, Panics: cfg.Panics,
		JobPIDs: func(ctx context.Context) (map[int]bool, error) { return n.attempts.PIDs(ctx) },
	})
	n.problems = &nodehealth.Problems{OnChange: n.link.Reconnect, Log: cfg.Log}
	n.prober = &nodehealth.Prober{
		Loop: n.loop, Problems: n.problems, Names: cfg.Names,
		Readiness:  &nodehealth.Readiness{Node: cfg.Name, Root: cmp.Or(cfg.HostRoot, "/")},
		OnReady:    func() { n.setScratchBase(n.attempts.Settings.ScratchDir) }, // its disk may have been mounted only now
		CheckSpace: func() error { return n.preparer.CheckSpace() },
		Probe:      func(ctx context.Context, like *pb.Launch) error { return n.preparer.Probe(ctx, like, n.attempts.Steps) },
	}
	n.journal.OnError = func(err error) {
		if err != nil {
			err = fmt.Errorf("cannot write job reports to the journal: %w", err)
		}
		n.loop.Post(n.loop.Context(), func() { n.problems.Record(nodehealth.Journal, err) })
	}
	return nil
}

// gpuUsageFile, in the spool directory, holds the GPU usage of the running jobs.
const gpuUsageFile = "gpu-usage"

// wireAttempts creates the components that run jobs and act on them.
func (n *Node) wireAttempts(inv *inventory.Inventory) (err error) {
	cfg := &n.cfg
	n.cache = cache.NewManager(cfg.Name, cfg.DataDir, cfg.Log)
	n.usage = jobusage.NewRecorder(filepath.Join(n.spool.Path, gpuUsageFile), cfg.Log)
	n.usage.Telemetry = n.machine.Sampler.Latest
	n.preparer = launch.NewPreparer(launch.Config{
		Node: cfg.Name, BootID: cfg.BootID, DataDir: cfg.DataDir, Socket: cfg.Socket, Shepherd: cfg.Shepherd, MaxPIDs: cfg.MaxPIDs,
		Spool: n.spool, Records: n.records, Tree: n.tree, Names: cfg.Names, Inventory: n.machine.Inventory, Controller: n.link.Client, Log: cfg.Log,
		IMEX: n.machine.ManagedIMEX,
	})
	n.wireHooks()
	n.examiner = &postmortem.Examiner{Program: filepath.Join(filepath.Dir(cfg.Shepherd), container.Program), Log: cfg.Log}
	var meter *energy.Meter
	if inv.EnergyDir != "" {
		meter = energy.NewMeter(os.DirFS(inv.EnergyDir))
	}
	n.attempts, err = attempt.NewSet(attempt.Config{
		Node: cfg.Name, BootID: cfg.BootID, Loop: n.loop, Journal: n.journal, Records: n.records, Preparer: n.preparer, Hooks: n.hooks,
		Shepherd: n.shepherd, Checks: n.checks, Prober: n.prober, Devices: n.machine, Usage: n.usage, Meter: meter,
		Send: n.link.Send, Reconnect: n.link.Reconnect, RunsStep: cfg.RunsStep, SavedSettings: *n.machine.SavedSettings(), Log: cfg.Log,
		Steps: steps.Config{
			Node: cfg.Name, BootID: cfg.BootID, Socket: cfg.Socket, SpoolDir: n.spool.Path, Shepherd: cfg.Shepherd,
			HasCgroups: n.tree != nil, RestrictsDevices: n.preparer.RestrictsDevices(), Verify: cfg.Verify,
			Examiner: n.examiner, CheckStep: cfg.CheckStep,
			Inventory: n.machine.Inventory, LeaderNow: n.leaderClock.Now, Log: cfg.Log, Panics: cfg.Panics,
			GPUUsage: func(task shepherd.Key, devices []*pb.AllocatedGres) (peak, current job.TaskGPUUsage) {
				return n.usage.TaskUsage(n.machine.Sampler.Latest(), task, devices)
			},
		},
	})
	if err != nil {
		return err
	}
	n.commands = &command.Executor{
		Node: cfg.Name, Shepherd: cfg.Shepherd, Loop: n.loop, Send: n.link.Send, Log: cfg.Log, Panics: cfg.Panics,
		Attempts: n.attempts, Machine: n.machine, Checks: n.checks, Prober: n.prober, Usage: n.usage, Cache: n.cache, Progress: n.hangs.Status,
		Outputs: joboutput.NewReader(cfg.Shepherd, cfg.Names), Level: cfg.Level, LogBuffer: cfg.LogBuffer, SinceVouch: n.leases.SinceVouch, Holds: cfg.Holds,
		Host:          hostcheck.Host{Certs: cfg.Certs, DataDir: cfg.DataDir, Root: cmp.Or(cfg.HostRoot, "/"), NVML: cfg.NVML},
		DiagnosePorts: n.endpoints.Diagnose, DiagnoseName: n.ownName.Diagnose, DiagnoseIsolation: n.diagnoseIsolation,
		DiagnoseLosses: n.scratch.DiagnoseLosses, LocateOutput: n.scratch.LocateOutput,
	}
	n.logins = &login.Adopter{Node: cfg.Name, Loop: n.loop, Attempts: n.attempts.List, Shepherd: n.shepherd, Log: cfg.Log}
	return nil
}

// run runs a node returned by open until ctx is canceled, and then closes it.
func (n *Node) run(ctx context.Context) error {
	defer n.close()
	var journalDone sync.WaitGroup
	writing, stopWriting := context.WithCancel(context.Background())
	journalDone.Go(func() { n.journal.Run(writing) })
	err := n.serve(ctx)
	n.loop.Stop()
	n.loop.Wait()
	stopWriting()
	journalDone.Wait()
	if err != nil && ctx.Err() == nil {
		return fmt.Errorf("node %s: %w", n.cfg.Name, err)
	}
	return nil
}

// serve adopts the jobs of the previous noded process and then runs the event loop, until stopCtx is canceled
// and the stop is announced.
func (n *Node) serve(stopCtx context.Context) error {
	ctx := n.loop.Context()
	// Until the node registers, the announcement of its start covers a stop too.
	deferStop := context.AfterFunc(stopCtx, n.loop.Stop)
	defer deferStop()
	welcome, err := n.shepherd.Connect()
	if err != nil {
		return err
	}
	for _, p := range n.diagnoseIsolation() {
		n.cfg.Log.Warn("jobs are not fully isolated", "problem", p.Text, "fix", p.Fix)
	}
	var loops sync.WaitGroup
	defer loops.Wait()
	var absentUntil atomic.Int64
	defer func() {
		n.shepherd.Close() // the connection may have been replaced by then
		n.extendLeases(absentUntil.Load())
	}()
	if err := n.openExporter(); err != nil {
		return err
	}
	start := func(run func(context.Context)) { loops.Go(func() { run(ctx) }) }
	start(n.machine.Sampler.Run)
	start(n.machine.JobMap.Run)
	n.machine.AwaitFirstSnapshot(ctx, slices.ContainsFunc(n.inherited, func(r journal.Record) bool { return n.machine.HoldsGPUs(r.Launch) }))
	n.channels.Sweep(n.inherited)
	n.attempts.Adopt(welcome, n.inherited)
	n.inherited = nil
	start(n.endpoints.Run)
	start(n.poller.Run)
	start(n.shepherd.Run)
	start(n.checks.Run)
	start(func(ctx context.Context) {
		n.machine.GuardLogins(ctx, func(f []health.Finding) { n.checks.Reporter.Set(string(health.CheckOpenLogins), f) })
	})
	loops.Go(func() {
		n.prober.Start(ctx) // so that the node registers with its faults
		n.machine.StartChecks(ctx)
		<-n.checks.Monitor.Ready()
		if !deferStop() {
			return
		}
		defer n.loop.Stop()
		n.endExtension(stopCtx)
		n.runLink(stopCtx)
		if !isShutdown(stopCtx) {
			absentUntil.Store(n.announceStop())
		}
	})
	start(n.attempts.MonitorUsage)
	start(n.recordGPUUsage)
	start(n.usage.KeepHistories)
	start(n.machine.WatchFabric)
	start(n.prober.Run)
	start(n.watchDisk)
	start(n.cache.Run)
	start(n.removeExpiredFiles)
	start(n.containers.Run)
	start(n.scratch.EnforceLimits)
	loops.Go(func() { n.logins.Serve(ctx, n.cfg.Logins) })
	if n.exporter != nil {
		start(n.exporter.Run)
	}
	if n.cfg.Steps != nil {
		start(n.serveSteps)
	}
	n.loop.Run()
	if isShutdown(stopCtx) {
		n.completeShutdown()
	}
	if n.cfg.OnStop != nil {
		n.cfg.OnStop()
	}
	return nil
}

// watchDisk keeps saving the node's history until ctx is canceled, which also shows whether the data directory works.
func (n *Node) watchDisk(ctx context.Context) {
	watch := nodehealth.DiskWatch{
		Loop: n.loop, Dir: n.cfg.DataDir,
		Write: func() error { return journal.SaveHistory(n.cfg.DataDir, n.history.Load()) },
		OnResult: func(err error) {
			n.problems.Record(nodehealth.Disk, err) // first, or a rejected job could return to this node
			n.attempts.SetDiskFault(err)
		},
	}
	watch.Run(ctx)
}

// stepFlushTimeout is how long noded keeps sending task output during shutdown.
const stepFlushTimeout = time.Second

// serveSteps serves step connections until ctx is canceled.
func (n *Node) serveSteps(ctx context.Context) {
	server := rpc.NewServer(grpc.ChainStreamInterceptor(rpc.LogDenials(n.cfg.Log)))
	pb.RegisterNodeServer(server, n.attempts.Steps.Handler(ctx))
	pb.RegisterWitnessServer(server, n.poller)
	pb.RegisterEndpointsServer(server, n.endpoints.Handler())
	// On shutdown, give in-flight output time to be sent.
	defer context.AfterFunc(ctx, func() {
		defer time.AfterFunc(stepFlushTimeout, server.Stop).Stop()
		server.GracefulStop()
	})()
	if err := server.Serve(n.cfg.Steps); err != nil && ctx.Err() == nil {
		n.cfg.Log.Error("step server stopped", "err", err)
	}
}

// recordGPUUsage attributes each GPU sample to the running jobs until ctx is canceled.
func (n *Node) recordGPUUsage(ctx context.Context) {
	n.usage.Follow(ctx, n.machine.Sampler, func(s *telemetry.Snapshot) {
		var jobs []jobusage.Job
		if n.loop.Call(ctx, func() { jobs = n.attempts.JobsWithDevices() }) {
			n.loop.Guard("GPU usage sample", func() { n.usage.RecordGPUs(s, jobs) })
		}
	})
}

// openExporter opens the port of the node's metrics, if it has one.
func (n *Node) openExporter() (err error) {
	if n.cfg.MetricsAddress == "" {
		return nil
	}
	n.exporter, err = exporter.Listen(exporter.Config{
		Address: n.cfg.MetricsAddress, Node: n.cfg.Name, DCGM: n.cfg.DCGMMetrics, Log: n.cfg.Log, Disabled: n.machine.RefusesScrapes,
		Read: func() exporter.Readings {
			readings := exporter.Readings{Snapshot: n.machine.Sampler.Latest(), Cache: n.cache.Stats()}
			if !n.machine.HidesJobs() {
				readings.Assignments = n.machine.JobMap.Assignments()
				readings.Jobs = n.usage.Jobs()
			}
			return readings
		},
	})
	return err
}
