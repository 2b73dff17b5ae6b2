package noded

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"muster/api/pb"
	"muster/conf/settings"
	"muster/internal/clock"
	"muster/internal/logbuf"
	"muster/internal/nss"
	"muster/internal/owneddir"
	"muster/internal/panics"
	"muster/noded/cache"
	"muster/noded/cgroup"
	"muster/noded/checks"
	"muster/noded/checks/report"
	"muster/noded/energy"
	"muster/noded/exporter"
	"muster/noded/healthcheck"
	"muster/noded/inventory"
	"muster/noded/joboutput"
	"muster/noded/jobusage"
	"muster/noded/journal"
	"muster/noded/preflight"
	"muster/noded/procs"
	"muster/noded/shepherd"
	"muster/noded/steps"
	"muster/noded/telemetry"
)

// Config configures a node daemon.
type Config struct {
	Name        string   // node name, as in its certificate
	DataDir     string   // used by this daemon only; see package owneddir for the rule on its path
	Controllers []string // initial host:port addresses; controllers supply the rest
	// Dial connects to a controller.
	Dial func(addr string) (pb.ControllerClient, io.Closer, error)
	// OnControllers, if set, is called when the list of controller addresses changes.
	OnControllers func([]string)
	// OnRevoked, if set, is called with certificate revocations to add to those already known.
	OnRevoked func([]*pb.Revocation)
	// Dynamic makes a node that joined with a dynamic token define itself, with the detected hardware
	// and the slurm.conf node parameters in NodeParameters.
	Dynamic        bool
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
	Version   string // version shown by scontrol show node; "" uses api.SlurmVersion
	MaxPIDs   uint64 // process limit per job; 0 uses defaultMaxPIDs
	// Steps accepts step connections from agents. If it is nil, no steps are served.
	Steps net.Listener
	// DialNode connects to another node of a step and returns a function that releases the
	// connection. If it is nil, this node does not relay steps to other nodes.
	DialNode func(name, addr string) (*grpc.ClientConn, func(), error)
	// RunsStep, if set, reports whether a local process is running a step through the agent, as
	// srun does.
	RunsStep func(pid int) bool
	// Logins delivers login adoption requests. It may be nil.
	Logins Logins
	// Verify checks that a message was signed by a controller.
	Verify func(message, signature, certificate []byte) error
	Log    *slog.Logger
	// Panics recovers from panics in the work for one job or request. nil creates a guard for Log.
	Panics *panics.Guard
	// Level, if set, is the level of Log, which the leader can change (scontrol setdebug).
	Level *slog.LevelVar
	// LogBuffer, if set, holds the recent output of Log for `muster logs`.
	LogBuffer *logbuf.Log
}

// Node is a running node daemon. Its event loop owns the attempts; other goroutines post functions
// to the loop.
type Node struct {
	preparer
	reporter    *report.Reporter
	checks      *checks.Monitor
	healthCheck *healthcheck.Runner
	preflight   *preflight.Checker
	sampler     *telemetry.Sampler
	gpus        *gpuSetup
	usage       *jobusage.Recorder
	outputs     *joboutput.Reader
	exporter    *exporter.Exporter // nil if no metrics are served
	meter       *energy.Meter      // nil if the machine has no energy counters
	started     time.Time
	journal     *journal.Journal
	inherited   []journal.Record // launch records left by the previous noded process

	events     chan func()   // functions for the event loop to run
	workers    chan struct{} // semaphore that bounds background work
	background sync.WaitGroup
	probeMu    sync.Mutex // serializes probes, which share a job ID

	// Owned by the event loop.
	attempts        map[shepherd.Key]*attempt
	steps           *steps.Runner
	reports         map[uint64]*pb.Report // journaled but not yet acknowledged, by sequence number
	done            *recentAttempts       // recently ended attempts, which are never started again
	shepherd        *shepherd.Client
	instance        string // identifies the connected shepherd process
	term            uint64 // Raft term of the last desired state applied
	index           uint64 // Raft index of the last desired state applied
	settings        settings.Node
	configSerial    uint64 // identifies settings; 0 until the leader has sent them
	lease           leaseState
	restore         restoreState
	namespaces      namespaceState
	health          healthState
	lastRebootMS    int64              // leader time (Unix ms) of the last reboot request acted on
	samples         []*pb.AttemptUsage // usage samples for the next heartbeat
	problems        map[string]string  // reasons to refuse jobs, by faulty component
	attemptsChanged bool               // the set of attempts changed since the last heartbeat

	heartbeatNS atomic.Int64 // heartbeat interval in nanoseconds
}

// leaseState tracks the lease under which jobs run.
type leaseState struct {
	renewed   int64 // send time of the last answered heartbeat, in ns since boot
	supported bool  // the shepherd supports leases
}

// namespaceState tracks the jobs' private mount namespaces.
type namespaceState struct {
	supported atomic.Bool // the shepherd can create them; also read outside the event loop
	// pendingLogins holds, by PID, the callbacks of logins that are being moved into a job's mount
	// namespace.
	pendingLogins map[int]func(*shepherd.JoinResult)
}

// seconds converts a setting to a duration.
func seconds(n uint32) time.Duration { return time.Duration(n) * time.Second }

// maxWorkers bounds the launches and cleanups that run concurrently outside the event loop.
const maxWorkers = 16

// Run runs a node daemon until ctx is canceled. Running jobs are not affected when it returns.
func Run(ctx context.Context, cfg Config) error {
	n, err := open(cfg)
	if err != nil {
		return fmt.Errorf("node %s: %w", cfg.Name, err)
	}
	return n.run(ctx)
}

// run runs a node returned by open until ctx is canceled, and then closes it.
func (n *Node) run(ctx context.Context) error {
	defer n.names.Close()
	inner, cancel := context.WithCancel(ctx)
	defer cancel()
	var journalDone sync.WaitGroup
	writing, stopWriting := context.WithCancel(context.Background())
	n.journal.OnError = func(err error) { n.handleJournalError(inner, err) }
	journalDone.Go(func() { n.journal.Run(writing) })
	err := n.serve(inner)
	cancel()
	n.waitForWorkers()
	stopWriting()
	journalDone.Wait()
	n.records.Close()
	if n.tree != nil {
		n.tree.Close()
	}
	if err != nil && ctx.Err() == nil {
		return fmt.Errorf("node %s: %w", n.cfg.Name, err)
	}
	return nil
}

// open initializes a Node from local state, without connecting to the shepherd or a controller.
func open(cfg Config) (*Node, error) {
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	if cfg.Panics == nil {
		cfg.Panics = panics.NewGuard(cfg.Log)
	}
	var err error
	if cfg.DataDir, err = filepath.Abs(cfg.DataDir); err != nil { // jobs get paths below it
		return nil, fmt.Errorf("data directory: %w", err)
	}
	if cfg.Shepherd == "" {
		self, err := os.Executable()
		if err != nil {
			return nil, fmt.Errorf("locate muster-shepherd: %w", err)
		}
		cfg.Shepherd = filepath.Join(filepath.Dir(self), "muster-shepherd")
	}
	if cfg.MaxPIDs == 0 {
		cfg.MaxPIDs = defaultMaxPIDs(os.DirFS("/proc/sys/kernel"))
	}
	n := &Node{
		preparer: preparer{
			cfg:    cfg,
			log:    cfg.Log,
			bootID: cfg.BootID,
			blobs:  newBlobCache(),
			cache:  cache.NewManager(cfg.Name, cfg.DataDir, cfg.Log),
			names:  nss.New(),
			procs:  &procs.Scanner{Socket: cfg.Socket},
		},
		started:    time.Now(),
		events:     make(chan func(), 256),
		workers:    make(chan struct{}, maxWorkers),
		attempts:   map[shepherd.Key]*attempt{},
		namespaces: namespaceState{pendingLogins: map[int]func(*shepherd.JoinResult){}},
		reports:    map[uint64]*pb.Report{},
		done:       newRecentAttempts(),
		problems:   map[string]string{},
		settings:   settings.Node{Timers: settings.Timers{KillWait: 30, SampleInterval: 30}},
	}
	n.setHeartbeatInterval(5 * time.Second)
	if n.bootID == "" {
		if n.bootID, err = clock.BootID(); err != nil {
			return nil, err
		}
	}
	inv, err := inventory.Detect(cfg.InventoryFile, nil)
	if err != nil {
		return nil, err
	}
	n.inv.Store(inv)
	if inv.EnergyDir != "" {
		n.meter = energy.NewMeter(os.DirFS(inv.EnergyDir))
	}
	if n.cfg.HostName == "" {
		n.cfg.HostName = n.inventory().HostName
	}
	if err := owneddir.EnsureAll(cfg.DataDir); err != nil {
		return nil, fmt.Errorf("data directory: %w", err)
	}
	if n.journal, err = journal.Open(cfg.DataDir); err != nil {
		return nil, err
	}
	if err := n.initSpool(); err != nil {
		n.journal.Close()
		return nil, err
	}
	if n.records, n.inherited, err = journal.OpenLaunches(cfg.DataDir); err != nil {
		n.journal.Close()
		return nil, err
	}
	n.openCgroups()
	n.openTelemetry()
	n.openChecks()
	n.openSiteChecks()
	n.openUsageRecorder()
	n.outputs = joboutput.NewReader(n.cfg.Shepherd)
	n.hookProviders = newHookProviders(n)
	n.steps = newStepRunner(n)
	return n, nil
}

// openCgroups creates the node's cgroup directories and saves their paths, for the next noded
// process and for tools that kill all jobs of the node.
func (n *Node) openCgroups() {
	file := filepath.Join(n.cfg.DataDir, "cgroups")
	saved, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		n.log.Warn("failed to read saved cgroup paths", "err", err)
	}
	name := "muster_" + n.cfg.Name + "_" + n.journal.ID[:8]
	n.tree, err = cgroup.Open(n.cfg.CgroupParent, name, strings.Split(strings.TrimSpace(string(saved)), "\n"))
	if err != nil {
		n.tree = nil
		n.treeErr = err
		n.log.Warn("cgroups unavailable; tracking jobs by process group and polling their memory", "err", err)
		return
	}
	if err := n.tree.DeviceRulesError(); err != nil && n.inventory().HasDeviceFiles() {
		n.log.Error("cannot restrict device access; jobs can use devices they were not allocated", "err", err)
	}
	if err := os.WriteFile(file, []byte(strings.Join(n.tree.BaseDirs(), "\n")+"\n"), 0o600); err != nil {
		n.log.Warn("failed to save cgroup paths", "err", err)
	}
}

// serve adopts the jobs of the previous noded process and then runs the event loop.
func (n *Node) serve(ctx context.Context) error {
	unsent, err := n.journal.Unacked()
	if err != nil {
		return err
	}
	for _, r := range unsent {
		n.reports[r.Number] = r
		if r.Released {
			n.done.add(toKey(r.Attempt), "")
		}
	}
	welcome, err := n.connectShepherd(ctx)
	if err != nil {
		return err
	}
	if err := n.openExporter(); err != nil {
		n.shepherd.Close()
		return err
	}
	n.link = newLink(n)
	var loops sync.WaitGroup
	loops.Go(func() { n.sampler.Run(ctx) })
	loops.Go(func() { n.gpus.jobMap.Run(ctx) })
	n.awaitFirstSnapshot(ctx)
	n.recordCheck(spaceComponent, n.checkSpace())
	n.adopt(ctx, welcome)
	n.updateJobMap()
	loops.Go(func() { n.readShepherdEvents(ctx, n.shepherd) })
	loops.Go(func() { n.checks.Run(ctx) })
	loops.Go(func() {
		<-n.checks.Ready() // so that the node registers with its faults
		n.link.run(ctx)
	})
	loops.Go(func() { n.monitorUsage(ctx) })
	loops.Go(func() { n.recordGPUUsage(ctx) })
	loops.Go(func() { n.watchInventory(ctx) })
	loops.Go(func() { n.monitorHealth(ctx) })
	loops.Go(func() { n.preflight.Run(ctx) })
	loops.Go(func() { n.cache.Run(ctx) })
	loops.Go(func() { n.reporter.Run(ctx, n.sendHealth) })
	if n.exporter != nil {
		loops.Go(func() { n.exporter.Run(ctx) })
	}
	if n.cfg.Steps != nil {
		loops.Go(func() { n.serveSteps(ctx) })
	}
	defer loops.Wait()
	for {
		select {
		case f := <-n.events:
			n.guard("node event", f)
		case l := <-n.cfg.Logins:
			if err := n.guard("login adoption", func() { n.handleLogin(ctx, l) }); err != nil && len(l.result) == 0 {
				l.result <- loginResult{err: err}
			}
		case <-ctx.Done():
			n.shepherd.Close()
			return nil
		}
	}
}

// waitForWorkers waits for background work after the event loop has stopped. Results are
// discarded; the next noded process rediscovers them.
func (n *Node) waitForWorkers() {
	done := make(chan struct{})
	go func() {
		n.background.Wait()
		close(done)
	}()
	for {
		select {
		case <-n.events:
		case <-done:
			for _, a := range n.attempts {
				a.stopTimers()
			}
			return
		}
	}
}

// post queues f to run on the event loop. f is dropped if ctx is canceled first.
func (n *Node) post(ctx context.Context, f func()) {
	select {
	case n.events <- f:
	case <-ctx.Done():
	}
}

// runWorker runs f in the background as soon as a worker slot is free, unless ctx is canceled
// first.
func (n *Node) runWorker(ctx context.Context, f func()) {
	n.background.Go(func() {
		select {
		case n.workers <- struct{}{}:
			defer func() { <-n.workers }()
			n.guard("node worker", f)
		case <-ctx.Done():
		}
	})
}

// leaderNow returns the current time on the leader's clock, or the local wall clock if no leader
// has been heard yet.
func (p *preparer) leaderNow() time.Time {
	offset := p.clockOffsetMS.Load()
	if offset == 0 {
		return time.Now()
	}
	return time.UnixMilli(clock.MonotonicMS() + offset)
}

// recentAttempts remembers a bounded number of ended attempts, each with its launch failure
// reason, if any.
type recentAttempts struct {
	reasons map[shepherd.Key]string
	ring    []shepherd.Key
	next    int
}

const maxRecentAttempts = 8192

func newRecentAttempts() *recentAttempts { return &recentAttempts{reasons: map[shepherd.Key]string{}} }

func (r *recentAttempts) add(k shepherd.Key, reason string) {
	if r.has(k) {
		return
	}
	r.reasons[k] = reason
	if len(r.ring) < maxRecentAttempts {
		r.ring = append(r.ring, k)
		return
	}
	delete(r.reasons, r.ring[r.next])
	r.ring[r.next] = k
	r.next = (r.next + 1) % maxRecentAttempts
}

func (r *recentAttempts) has(k shepherd.Key) bool {
	_, has := r.reasons[k]
	return has
}
