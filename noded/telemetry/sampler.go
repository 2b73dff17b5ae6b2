package telemetry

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
	"muster/internal/clock"
	"muster/internal/refresh"
	"muster/noded/host/hostio"
	"muster/noded/host/inventory"
	"muster/noded/telemetry/builtin"
)

// firstPollTimeout bounds the time for which the first snapshot waits for the ports.
const firstPollTimeout = 2 * time.Second

// Config holds the settings of a Sampler that do not change while it runs.
type Config struct {
	HostRoot string // directory that contains sys and proc; "" means /
	// NVML is the path of muster-nvml. If it is empty, it is not used, as on a node
	// whose hardware is declared instead of detected.
	NVML string
	// OnInventory, if set, is called with the inventory of a monitor before the samples that follow
	// it are published. It may call Configure.
	OnInventory func(context.Context, []gpumon.Device)
	Log         *slog.Logger
}

// Sampler runs the node's GPU monitor, polls its network ports, and publishes the readings. Its
// methods are safe for concurrent use.
type Sampler struct {
	cfg      Config
	monitor  *supervisor
	latest   atomic.Pointer[Snapshot]
	ready    chan struct{}
	portLoop refresh.Loop
	ignores  func(port string) bool
	hold     atomic.Pointer[chan struct{}] // see HoldGPUs
	isPaused atomic.Bool
	driver   chan struct{} // holds a value during a probe or a reset, which the probe would make fail

	// mu guards the remaining fields, and is held during callbacks so that they run in order.
	mu         sync.Mutex
	gpus       gpuTable
	resets     int  // resets of GPUs that are in progress
	isStale    bool // the monitor has not reported since it was paused or restarted
	ports      []Port
	portsAt    time.Time
	published  chan struct{} // closed and replaced after each snapshot
	onSnapshot []func(*Snapshot)
	onEvent    []func(GPU, gpumon.Event)
}

// NewSampler returns a Sampler. Call Configure and then Run.
func NewSampler(cfg Config) *Sampler {
	if cfg.HostRoot == "" {
		cfg.HostRoot = "/"
	}
	s := &Sampler{cfg: cfg, ready: make(chan struct{}), published: make(chan struct{}), driver: make(chan struct{}, 1)}
	s.ignores = func(string) bool { return false }
	s.monitor = newSupervisor(s, cfg.Log)
	return s
}

// Configure sets the GPUs that the node is expected to have and the command line of their monitor.
// An empty command selects a built-in monitor by the GPUs' vendor, and "none" turns monitoring off.
func (s *Sampler) Configure(gpus []inventory.GPU, command []string) {
	source := chooseSource(s.cfg, gpus, command)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.gpus.setGPUs(gpus, source.monitored(gpus))
	s.gpus.isTurnedOff = slices.Equal(command, []string{"none"})
	if s.monitor.setSource(source) {
		s.gpus.samples = nil
		s.gpus.sampledAt = time.Time{}
	}
}

// IgnoreGPUs makes the Sampler drop the samples and events of the GPUs at some PCI addresses; see Snapshot.ForeignGPUs.
func (s *Sampler) IgnoreGPUs(busIDs []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.gpus.foreign = busIDs
}

// IgnorePorts makes the Sampler skip the ports for which ignores returns true at the time. Call it before Run.
func (s *Sampler) IgnorePorts(ignores func(port string) bool) { s.ignores = ignores }

// SetInterval sets the time between two samples of the GPUs. 0 selects the default.
func (s *Sampler) SetInterval(interval time.Duration) {
	s.monitor.setInterval(cmp.Or(interval, pollInterval))
}

// Run samples until ctx is canceled.
func (s *Sampler) Run(ctx context.Context) {
	// A read of sysfs can block in a driver forever, so Run does not wait for this goroutine.
	go s.pollPorts(ctx)
	// The node should register with its ports' faults and firmware, unless that takes long.
	first, cancel := context.WithTimeout(ctx, firstPollTimeout)
	s.RefreshPorts(first)
	cancel()
	s.monitor.run(ctx)
}

// Latest returns the most recent snapshot, or nil if there is none yet.
func (s *Sampler) Latest() *Snapshot { return s.latest.Load() }

// Ready returns a channel that is closed when the first snapshot has been published. That happens
// as soon as the GPU monitor has reported or failed.
func (s *Sampler) Ready() <-chan struct{} { return s.ready }

// AwaitGPUSample waits until the OnSnapshot callbacks have processed a GPU sample that arrived after
// t. A built-in monitor takes a new and complete reading instead. AwaitGPUSample returns early if no GPU
// monitor is working, or when ctx ends.
func (s *Sampler) AwaitGPUSample(ctx context.Context, t time.Time) {
	if src, _, _ := s.monitor.current(); src.isBuiltIn() {
		snapshot := s.Latest()
		isRead := func(g GPU) bool { return g.Sample.Unmonitored == "" }
		if snapshot != nil && snapshot.MonitorError == "" && slices.ContainsFunc(snapshot.GPUs, isRead) {
			s.monitor.readings.Refresh(ctx)
		}
		return
	}
	for {
		s.mu.Lock() // excludes a snapshot whose callbacks are still running
		snapshot := s.Latest()
		published := s.published
		isResuming := s.isStale && !s.isPaused.Load()
		s.mu.Unlock()
		isMonitored := snapshot != nil && !snapshot.GPUsAt.IsZero() && snapshot.MonitorError == ""
		if !isMonitored && !isResuming || snapshot.GPUsAt.After(t) {
			return
		}
		select {
		case <-published:
		case <-ctx.Done():
			return
		}
	}
}

// OnSnapshot arranges for f to be called with each new snapshot. Callbacks run one at a time. They
// must not block, or call any method of the Sampler other than Latest.
func (s *Sampler) OnSnapshot(f func(*Snapshot)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.onSnapshot = append(s.onSnapshot, f)
}

// OnEvent arranges for f to be called with each event of the GPU monitor and the GPU that it
// concerns. The rules of OnSnapshot apply.
func (s *Sampler) OnEvent(f func(GPU, gpumon.Event)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.onEvent = append(s.onEvent, f)
}

// ResetGPU resets the GPU with the given name, such as "gpu3". The monitor is stopped meanwhile,
// because its open handles would make the reset fail. The caller must ensure that no job uses the
// GPU, and should set a deadline on ctx. services are passed in gpumon.ResetServicesVariable.
func (s *Sampler) ResetGPU(ctx context.Context, name string, services ...string) error {
	s.mu.Lock()
	index, err := s.gpus.monitorIndex(name)
	s.mu.Unlock()
	if err != nil {
		return err
	}
	select {
	case s.driver <- struct{}{}:
		defer func() { <-s.driver }()
	case <-ctx.Done():
		return fmt.Errorf("cannot reset %s: a probe or another reset has not finished: %w", name, ctx.Err())
	}
	s.countReset(1)
	defer s.countReset(-1)
	return s.monitor.reset(ctx, index, services)
}

func (s *Sampler) countReset(change int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.resets += change
}

// ResetsAllGPUs reports whether ResetGPU can disturb the node's other GPUs, as it does on an XGMI hive and on most
// Ascend servers. The caller must then ensure that no job uses any GPU.
func (s *Sampler) ResetsAllGPUs() bool {
	src, _, _ := s.monitor.current()
	return src.isBuiltIn() && builtin.CanReset(src.vendor)
}

// HoldGPUs makes AwaitGPUs block until release is called.
func (s *Sampler) HoldGPUs() (release func()) {
	released := make(chan struct{})
	s.hold.Store(&released)
	return func() { close(released) }
}

// AwaitGPUs waits until the last call of HoldGPUs has been released. It fails if ctx ends first.
func (s *Sampler) AwaitGPUs(ctx context.Context) error {
	released := s.hold.Load()
	if released == nil {
		return nil
	}
	select {
	case <-*released:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *Sampler) handleInventory(ctx context.Context, devices []gpumon.Device) {
	if s.cfg.OnInventory != nil {
		s.cfg.OnInventory(ctx, devices)
	}
}

func (s *Sampler) handleSamples(samples []gpumon.Sample, monitorError string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.gpus.update(samples, time.Now())
	s.gpus.monitorError = monitorError
	s.isStale = s.isPaused.Load()
	s.publish()
}

func (s *Sampler) handleMonitorError(monitorError string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.gpus.monitorError = monitorError
	s.isStale = s.isPaused.Load()
	s.publish()
}

func (s *Sampler) handleEvent(event gpumon.Event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.gpus.isForeign(event.Index) {
		return
	}
	gpu := s.gpus.recordEvent(event)
	for _, f := range s.onEvent {
		f(gpu, event)
	}
}

func (s *Sampler) handleReset(index int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.gpus.history(index).pendingResets++
}

// RefreshPorts reads the ports and their counters, and returns when the OnSnapshot callbacks have processed them or
// ctx ends.
func (s *Sampler) RefreshPorts(ctx context.Context) { s.portLoop.Refresh(ctx) }

// pollPorts reads the network ports and the PCI bus until ctx is canceled.
func (s *Sampler) pollPorts(ctx context.Context) {
	host := hostio.Local(s.cfg.HostRoot)
	reader := newPortReader(host, s.ignores)
	s.portLoop.Run(ctx, func() time.Duration { return clock.UntilTick(time.Now(), pollInterval) }, func(requested bool) {
		if requested {
			reader.expireCounters()
		}
		ports := reader.read(time.Now())
		s.mu.Lock()
		gpus, wasResetting := s.gpus.all(), s.resets > 0
		s.mu.Unlock()
		pci := readPCI(host, gpus)
		s.mu.Lock()
		defer s.mu.Unlock()
		if !wasResetting && s.resets == 0 { // a reset may take several GPUs off the bus for a while
			s.gpus.pci = pci
		}
		s.ports = ports
		s.portsAt = time.Now()
		if s.Latest() != nil && ctx.Err() == nil { // the first snapshot waits for the GPU monitor
			s.publish()
		}
	})
}

// publish creates a snapshot and passes it to the subscribers. s.mu must be held.
func (s *Sampler) publish() {
	gpus := &s.gpus
	if s.isStale { // the table keeps the samples for ResetGPU
		gpus = &gpuTable{expected: gpus.expected, unmonitored: gpus.unmonitored, pci: gpus.pci}
	}
	snapshot := &Snapshot{
		At:           time.Now(),
		GPUs:         gpus.list(),
		GPUsAt:       gpus.sampledAt,
		ForeignGPUs:  s.gpus.foreign,
		IsPaused:     s.isPaused.Load(),
		MonitorError: s.gpus.monitorError,
		Ports:        s.ports,
		PortsAt:      s.portsAt,
	}
	previous := s.latest.Swap(snapshot)
	for _, f := range s.onSnapshot {
		f(snapshot)
	}
	close(s.published)
	s.published = make(chan struct{})
	if previous == nil {
		close(s.ready)
	}
}
