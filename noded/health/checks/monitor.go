// Package checks finds the faults of a node. It follows the kernel's log, evaluates the telemetry of
// GPUs and network ports, and polls file systems and error counters. The findings go to a
// [report.Reporter]. docs/reference/health.md describes each check.
package checks

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"muster/gres/gpumon"
	"muster/health"
	"muster/internal/clock"
	"muster/internal/panics"
	"muster/internal/refresh"
	"muster/noded/health/checks/report"
	"muster/noded/host/hostio"
	"muster/noded/telemetry"
)

const (
	// probeTimeout is how long a probe may run, and how old the readings of the ports may be.
	probeTimeout = 10 * time.Second
	// watchdogInterval is the time between checks for hung probes.
	watchdogInterval = time.Second
	// readyTimeout bounds the wait for the first results.
	readyTimeout = 3 * time.Second
)

// Config connects a Monitor to its node. Its functions are called from several goroutines.
type Config struct {
	HostRoot string // directory that contains sys, proc and dev/kmsg; "" means /
	DataDir  string // the node's data directory, on whose disk it depends
	Reporter *report.Reporter
	// Snapshot returns the latest telemetry, or nil if there is none yet.
	Snapshot func() *telemetry.Snapshot
	// JobPIDs returns the processes of all jobs on the node.
	JobPIDs func(context.Context) (map[int]bool, error)
	// WasHeldSince is telemetry.JobMap.WasHeldSince.
	WasHeldSince func(gpu int, t time.Time) bool
	// UserName returns the name of a user, or an error if that is not known before the context ends.
	UserName func(ctx context.Context, uid uint32) (string, error)
	Log      *slog.Logger
	Panics   *panics.Guard
}

// Monitor runs the health checks of a node.
type Monitor struct {
	cfg        Config
	host       hostio.Host
	hostFacts  health.Facts
	gpuErrors  *gpuErrors
	disks      *diskMap
	clock      leaderClock
	ready      chan struct{}
	probes     []*periodicProbe
	fabricNICs atomic.Pointer[[]string] // nil until SetFabricNICs is called
	scratch    atomic.Pointer[string]   // nil until SetScratch is called

	// Owned by HandleSnapshot.
	monitorSource source
	gpuSource     source
	pciSource     source
	portSource    source
	ports         portProbe
}

// NewMonitor returns a Monitor. Pass it all telemetry, and call Run.
func NewMonitor(cfg Config) *Monitor { return newMonitor(cfg, hostio.Local(cfg.HostRoot)) }

func newMonitor(cfg Config, host hostio.Host) *Monitor {
	cfg.HostRoot = cmp.Or(cfg.HostRoot, "/")
	m := &Monitor{
		cfg:           cfg,
		host:          host,
		hostFacts:     readHostFacts(host),
		pciSource:     source{name: "pci", reporter: cfg.Reporter},
		gpuErrors:     newGPUErrors(cfg.Reporter),
		ready:         make(chan struct{}),
		monitorSource: source{name: "gpu-monitor", reporter: cfg.Reporter},
		gpuSource:     source{name: "gpus", reporter: cfg.Reporter},
		portSource:    source{name: "ports", reporter: cfg.Reporter},
		ports:         portProbe{started: time.Now(), flaps: map[string][]time.Time{}, errors: map[string]uint64{}},
	}
	m.disks = newDiskMap(host, m.ownDirs)
	m.probes = m.periodicProbes()
	return m
}

// ownDirs returns the directories in which the node keeps files, and whether the leader has named them all yet.
func (m *Monitor) ownDirs() ([]string, bool) {
	dirs := []string{m.cfg.DataDir}
	scratch := m.scratch.Load()
	if scratch != nil {
		dirs = append(dirs, *scratch)
	}
	return slices.DeleteFunc(dirs, func(dir string) bool { return dir == "" }), scratch != nil
}

// SetFabricNICs names the NICs that carry the traffic of jobs. Each must have an active port.
func (m *Monitor) SetFabricNICs(names []string) { m.fabricNICs.Store(&names) }

// SetScratch names the parent of the scratch directories, whose disk is checked for space. "" means none.
func (m *Monitor) SetScratch(base string) { m.scratch.Store(&base) }

// HandleSnapshot checks the new readings in a snapshot. Calls must not overlap.
func (m *Monitor) HandleSnapshot(s *telemetry.Snapshot) {
	m.cfg.Panics.Do("health check of telemetry", func() { m.checkSnapshot(s) })
}

func (m *Monitor) checkSnapshot(s *telemetry.Snapshot) {
	m.monitorSource.run(s.At, func(p *poll) { probeMonitor(p, s) })
	switch {
	case m.gpuSource.isOlderThan(s.GPUsAt):
		m.gpuSource.run(s.GPUsAt, func(p *poll) {
			reportResets(p, s.GPUs, m.gpuErrors)
			probeGPUs(p, s.GPUs, m.hasJob)
		})
	case s.MonitorError == "" && !slices.ContainsFunc(s.GPUs, func(gpu telemetry.GPU) bool { return gpu.HasMonitor() }): // monitoring may have been turned off
		m.cfg.Reporter.Set(m.gpuSource.name, nil)
	}
	if m.portSource.isOlderThan(s.PortsAt) {
		m.portSource.run(s.PortsAt, func(p *poll) { m.ports.run(p, s.Ports, m.fabricNICs.Load()) })
		m.pciSource.run(s.PortsAt, func(p *poll) {
			probePCI(p, s, m.hasJob, func(address string) bool { return m.host.Exists(pciDevices + "/" + address) })
			p.reporter.SetFacts(slices.Concat(m.hostFacts, deviceFacts(p, s)))
		})
	}
}

// hasJob reports whether a job holds a GPU.
func (m *Monitor) hasJob(gpu *telemetry.GPU) bool { return m.cfg.WasHeldSince(gpu.Number, time.Now()) }

// HandleEvent reports an error that the GPU monitor has seen.
func (m *Monitor) HandleEvent(gpu telemetry.GPU, event gpumon.Event) {
	m.gpuErrors.addMonitorEvent(&gpu, event)
}

// HandleLeaderTime records the timestamp of a message that has just arrived from the leader.
func (m *Monitor) HandleLeaderTime(t time.Time) { m.clock.observe(t, time.Now()) }

// Ready returns a channel that is closed when Run has read the kernel's log and has run each probe
// once, or after a few seconds.
func (m *Monitor) Ready() <-chan struct{} { return m.ready }

// periodicProbe is a probe that runs on a goroutine of its own, because it may hang.
type periodicProbe struct {
	name     string
	interval func() time.Duration
	run      func(context.Context, *poll)
	// explainsCrashes is set if the probe runs again when a job has failed.
	explainsCrashes bool
	loop            refresh.Loop
	deadline        atomic.Pointer[time.Time] // of the current run; nil between runs
}

func (m *Monitor) periodicProbes() []*periodicProbe {
	cfg := &m.cfg
	every := func(d time.Duration) func() time.Duration {
		return func() time.Duration { return clock.UntilTick(time.Now(), d) }
	}
	mountInterval := func() time.Duration {
		return cfg.Reporter.Config().Checks.MountInterval()
	}
	mounts := &mountProbe{hostRoot: cfg.HostRoot, log: cfg.Log, pending: map[string]*mountQuery{}}
	fabricManager := &fabricManagerProbe{host: m.host}
	return []*periodicProbe{
		{name: "mounts", interval: mountInterval, explainsCrashes: true, run: mounts.run},
		{name: "scratch", interval: every(time.Second), run: func(_ context.Context, p *poll) { probeScratch(p, m.scratch.Load()) }},
		{name: "leftovers", interval: every(5 * time.Second), run: func(ctx context.Context, p *poll) { probeLeftovers(ctx, p, cfg) }},
		{name: "edac", interval: every(2 * time.Second), explainsCrashes: true,
			run: func(_ context.Context, p *poll) { probeEDAC(p, m.host) }},
		{name: "disks", interval: every(30 * time.Second), run: func(_ context.Context, p *poll) { m.disks.refresh(p.config.Mounts) }},
		{name: "fabric-manager", interval: every(5 * time.Second), explainsCrashes: true,
			run: func(_ context.Context, p *poll) { fabricManager.run(p, cfg.Snapshot()) }},
		// A large server has hundreds of PCIe devices.
		{name: "aer", interval: every(30 * time.Second), explainsCrashes: true,
			run: func(_ context.Context, p *poll) { probeAER(p, m.host, cfg.Snapshot()) }},
	}
}

// Run checks the node until ctx is canceled. Call it once there is a snapshot, so that the errors in
// the kernel's log can be attributed to GPUs.
func (m *Monitor) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	probes := m.probes
	firstResults := make(chan struct{}, len(probes)+1)
	signalOnce := func() func() { return sync.OnceFunc(func() { firstResults <- struct{}{} }) }

	caughtUp := signalOnce()
	running.Go(func() {
		m.cfg.Panics.Restart(ctx, "kernel log check", func(ctx context.Context) {
			log := &kernelLog{cfg: &m.cfg, gpuErrors: m.gpuErrors, disks: m.disks}
			log.follow(ctx, caughtUp)
		})
	})
	for _, probe := range probes {
		// A probe can block in the kernel forever, so Run does not wait for it.
		go m.repeat(ctx, probe, signalOnce())
	}

	startup, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	for range cap(firstResults) {
		select {
		case <-firstResults:
		case <-startup.Done():
		}
	}
	close(m.ready)
	m.watch(ctx, probes)
}

// repeat runs a probe until ctx is canceled, and calls finished after each run.
func (m *Monitor) repeat(ctx context.Context, probe *periodicProbe, finished func()) {
	s := &source{name: probe.name, reporter: m.cfg.Reporter}
	run := func(p *poll) { probe.run(ctx, p) }
	probe.loop.Run(ctx, probe.interval, func(bool) {
		now := time.Now()
		// The mount probe waits for its own timeout.
		mountTimeout := time.Duration(m.cfg.Reporter.Config().Checks.MountTimeoutMS) * time.Millisecond
		probe.deadline.Store(new(now.Add(probeTimeout + mountTimeout)))
		m.cfg.Panics.Do("health probe", func() { s.run(now, run) }, "probe", probe.name)
		probe.deadline.Store(nil)
		finished()
	})
}

// Recheck runs the probes of file systems and error counters that can explain a crash, and returns when they have
// finished or ctx ends.
func (m *Monitor) Recheck(ctx context.Context) {
	var runs sync.WaitGroup
	for _, probe := range m.probes {
		if probe.explainsCrashes {
			runs.Go(func() { probe.loop.Refresh(ctx) })
		}
	}
	runs.Wait()
}

// watch reports the probes that hang, and checks the clock, until ctx is canceled.
func (m *Monitor) watch(ctx context.Context, probes []*periodicProbe) {
	watchdog := &source{name: "watchdog", reporter: m.cfg.Reporter}
	wallClock := &source{name: "clock", reporter: m.cfg.Reporter}
	started := time.Now()
	for {
		select {
		case <-clock.Tick(watchdogInterval):
		case <-ctx.Done():
			return
		}
		watchdog.run(time.Now(), func(p *poll) {
			for _, probe := range probes {
				if deadline := probe.deadline.Load(); deadline != nil {
					checkDeadline(p, probe.name, *deadline)
				}
			}
			portsAt := started
			if s := m.cfg.Snapshot(); s != nil && !s.PortsAt.IsZero() {
				portsAt = s.PortsAt
			}
			checkDeadline(p, m.portSource.name, portsAt.Add(probeTimeout))
			if p.now.Sub(started) < 2*probeTimeout { // a probe that hung before the restart may hang again
				p.keepAll()
			}
		})
		wallClock.run(time.Now(), m.clock.probe)
	}
}

// checkDeadline adds a finding if a probe has missed its deadline. It allows some more time, because
// all deadlines pass while the daemon itself is stopped.
func checkDeadline(p *poll, probe string, deadline time.Time) {
	if p.now.After(deadline) {
		p.addAfter(2*watchdogInterval, health.Finding{
			Check:    health.CheckProbeHang,
			Device:   probe,
			Severity: degraded,
			Summary:  "health probe hangs",
			Evidence: fmt.Sprintf("no result for more than %s; a driver may be stuck", probeTimeout),
		})
	}
}
