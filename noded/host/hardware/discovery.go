package hardware

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"muster/api/pb"
	"muster/gres/gpumon"
	"muster/gres/topo"
	"muster/internal/refresh"
	"muster/internal/retry"
	"muster/noded/host/inventory"
	"muster/noded/telemetry"
)

const (
	// checkInterval is the time between checks of healthy devices. Those that await a driver or a repair are checked after
	// a wait that grows from minRetry to maxRetry.
	checkInterval = time.Minute
	minRetry      = time.Second
	maxRetry      = 15 * time.Second
	// partitionInterval replaces checkInterval while GPUs are partitioned, which can change at any time.
	partitionInterval = 10 * time.Second
	// probeWait is how long a registration or a launch waits for a slow probe.
	probeWait = 10 * time.Second
)

// discovery is what a Machine knows of its drivers. Apart from the first three fields, it is owned by the event loop.
type discovery struct {
	checks      refresh.Loop
	inventories chan monitorInventory
	// gate is set from a release until the next check has ended, which closes it. Launches with GPUs wait for that.
	gate atomic.Pointer[chan struct{}]

	adopted     []topo.Card // the source of the inventory
	found       []topo.Card // as last listed
	driverError string      // of the last probe
	grantErr    error       // see topo.Grant.Err

	isDrained   bool
	isReleased  bool               // the node leaves the GPUs to an administrator, who may unload or reconfigure their driver
	isLooking   bool               // a check was requested meanwhile, and is running
	cancelProbe context.CancelFunc // of the last check; nil before the first
}

// monitorInventory is the inventory of a GPU monitor, which waits until applied is closed.
type monitorInventory struct {
	devices []gpumon.Device
	applied chan struct{}
}

// submitInventory hands a monitor's inventory to the node and waits until it has been applied.
func (m *Machine) submitInventory(ctx context.Context, devices []gpumon.Device) {
	request := monitorInventory{devices: devices, applied: make(chan struct{})}
	select {
	case m.discovery.inventories <- request:
		<-request.applied
	case <-m.Sampler.Ready():
		m.cfg.Loop.Call(ctx, func() { m.applyListing(devices) })
	case <-ctx.Done():
	}
}

// AwaitFirstSnapshot waits until the GPU monitor has reported or failed, so that the node registers with its GPUs' models and
// MIG slices. It runs before the event loop. isBusy tells whether attempts of the previous daemon hold GPUs.
func (m *Machine) AwaitFirstSnapshot(ctx context.Context, isBusy bool) {
	for {
		select {
		case request := <-m.discovery.inventories:
			m.rescan(request.devices, isBusy)
			close(request.applied)
		case <-m.Sampler.Ready():
			m.detectFabric()
			return
		case <-ctx.Done():
			return
		}
	}
}

// StartChecks checks the devices in the background until ctx is canceled, and waits up to probeWait for the first result. It runs
// outside the event loop.
func (m *Machine) StartChecks(ctx context.Context) {
	if m.cfg.IsDeclared {
		return
	}
	first := m.discovery.checks.Request()
	var hadChanged bool
	m.Sampler.OnSnapshot(func(s *telemetry.Snapshot) { // only a new listing shows what has become of a GPU whose MIG mode has changed
		hasChanged := slices.ContainsFunc(s.GPUs, func(gpu telemetry.GPU) bool { return gpu.HasChangedMode() })
		if hasChanged && !hadChanged {
			m.discovery.checks.Request()
		}
		hadChanged = hasChanged
	})
	backoff := retry.Backoff{Min: minRetry, Max: maxRetry}
	interval := func() time.Duration {
		var isFaulty, mayChange bool
		isKnown := m.cfg.Loop.Call(ctx, func() {
			isFaulty = m.awaitsDriver()
			mayChange = slices.ContainsFunc(m.physicalGPUs(), isPartitioned)
		})
		if isKnown && isFaulty {
			return backoff.Next()
		}
		backoff.Reset()
		if isKnown && mayChange {
			return retry.Jitter(partitionInterval)
		}
		return retry.Jitter(checkInterval)
	}
	// A probe can block in the driver forever, so nothing waits for this goroutine.
	go m.discovery.checks.Run(ctx, interval, func(requested bool) { m.check(ctx, requested) })
	select {
	case <-first:
	case <-time.After(probeWait):
	case <-ctx.Done():
	}
}

// Recheck checks the devices, also on a busy or drained node, and returns when that is done or ctx ends. It runs outside the event loop.
func (m *Machine) Recheck(ctx context.Context) {
	if !m.cfg.IsDeclared {
		m.discovery.checks.Refresh(ctx)
	}
}

// awaitsDriver reports whether a check could bring devices into service.
func (m *Machine) awaitsDriver() bool {
	return m.discovery.grantErr != nil || m.discovery.findings(m.physicalGPUs()) != nil || withoutRenderNode(m.Inventory().Devices) != nil
}

// check lists the devices. NVIDIA's need a probe in a new process, because the monitor keeps the libraries with which it
// started. That takes seconds and the driver's locks, so it runs next to jobs only for a reason.
func (m *Machine) check(ctx context.Context, requested bool) {
	d := &m.discovery
	probing, cancel := context.WithCancel(ctx)
	defer cancel()
	var probes, resumes bool
	if !m.cfg.Loop.Call(ctx, func() {
		d.isLooking = requested && d.gate.Load() != nil
		m.updateRelease()
		d.cancelProbe = cancel
		resumes = d.isLooking
		probes = m.Sampler.UsesNVML() && !d.isReleased && (requested || !m.hasGPUJobs() || m.awaitsDriver())
	}) {
		return
	}
	if resumes {
		sampled, cancel := context.WithTimeout(ctx, probeWait)
		m.Sampler.AwaitGPUSample(sampled, time.Now())
		cancel()
	}
	before := m.Sampler.Latest()
	var probe *gpumon.Probe
	if probes {
		probe = m.probe(probing)
	}
	m.cfg.Loop.Call(ctx, func() {
		m.applyProbe(probe, slices.Concat(before.GPUs, m.Sampler.Latest().GPUs))
		if resumes {
			d.isLooking = false
			m.updateRelease()
			d.admitLaunches()
		}
	})
}

// probe returns the result of a probe, or nil if there is none. One that hangs may never return, so a timer reports that.
func (m *Machine) probe(ctx context.Context) *gpumon.Probe {
	defer time.AfterFunc(gpumon.ProbeTimeout-time.Second, func() {
		hung := &gpumon.Probe{CUDAError: "initialize the NVIDIA driver within a minute; check the kernel log"}
		m.cfg.Loop.Post(ctx, func() { m.applyProbe(hung, m.Sampler.Latest().GPUs) })
	}).Stop()
	p, err := m.Sampler.Probe(ctx)
	if err != nil && ctx.Err() == nil {
		m.cfg.Log.Warn("failed to probe the GPU driver", "err", err)
	}
	return p
}

// applyProbe applies the result of a probe, which is nil if there is none. sampled holds the GPUs from before and after it.
func (m *Machine) applyProbe(p *gpumon.Probe, sampled []telemetry.GPU) {
	if p == nil {
		if !m.Sampler.UsesNVML() {
			m.discovery.driverError = ""
		}
		m.applyListing(nil)
		return
	}
	m.discovery.driverError = driverError(p, sampled)
	if m.applyListing(p.Inventory) {
		m.Sampler.Restart()
	}
}

// driverError returns the error of a probe that all jobs would meet, or "". CUDA also fails if a single GPU is faulty or has
// not joined its fabric. The health checks report that GPU, and jobs that are confined to the others can run.
func driverError(p *gpumon.Probe, sampled []telemetry.GPU) string {
	isAtFault := func(gpu telemetry.GPU) bool {
		s := &gpu.Sample
		isFaulty := s.Lost != "" || s.Unresponsive != "" || s.Recovery != ""
		return isFaulty && !p.IsSystemWide || s.Fabric != "" && s.Fabric != gpumon.FabricReady
	}
	if p.NVMLError != "" || p.LacksCUDA || slices.ContainsFunc(sampled, isAtFault) {
		return p.NVMLError
	}
	return p.CUDAError
}

// applyListing is rescan for a node that may have registered.
func (m *Machine) applyListing(monitored []gpumon.Device) bool {
	d := &m.discovery
	isAdopted := m.rescan(monitored, d.gate.Load() == nil && m.hasGPUJobs())
	m.cfg.OnDevices(d.findings(m.physicalGPUs()))
	if isAdopted {
		m.cfg.Log.Info("the devices have changed", "devices", len(m.Inventory().Devices))
		m.UpdateJobMap()
		m.cfg.OnChange()
	}
	return isAdopted
}

// SetDrained tells the machine whether the node has been drained or set down, other than by a health condition.
func (m *Machine) SetDrained(isDrained bool) {
	m.discovery.isDrained = isDrained
	m.updateRelease()
}

// updateRelease releases the driver on a drained node without GPU jobs, and otherwise takes it back. Anything may have
// changed by then, so launches wait for a check.
func (m *Machine) updateRelease() {
	d := &m.discovery
	releases := d.isDrained && !d.isLooking && len(d.adopted) > 0 && !m.hasGPUJobs()
	if releases == d.isReleased {
		return
	}
	d.isReleased = releases
	m.Sampler.Pause(releases && m.Sampler.UsesNVML())
	if releases {
		d.gate.CompareAndSwap(nil, new(make(chan struct{})))
		if d.cancelProbe != nil {
			d.cancelProbe()
		}
		return
	}
	if !d.isLooking {
		d.checks.Request()
	}
	time.AfterFunc(probeWait, func() { m.cfg.Loop.Post(m.cfg.Loop.Context(), d.admitLaunches) })
}

func (d *discovery) admitLaunches() {
	if d.gate.Load() != nil && !d.isReleased {
		close(*d.gate.Swap(nil))
	}
}

// AwaitDevices makes a launch with GPUs wait for a reset that affects all GPUs, and for the check after a release. It fails if ctx
// ends, if the job could not be confined, or if the leader has allocated from a list that is out of date.
// It runs outside the event loop.
func (m *Machine) AwaitDevices(ctx context.Context, l *pb.Launch) error {
	held := l.GetResources().GetDevices()
	if len(held) > 0 && m.HoldsGPUs(l) {
		if gate := m.discovery.gate.Load(); gate != nil {
			select {
			case <-*gate:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		if err := m.Sampler.AwaitGPUs(ctx); err != nil {
			return err
		}
		if err := m.checkPartitions(ctx, held); err != nil {
			return err
		}
	}
	if m.cfg.IsDeclared {
		return nil
	}
	return errors.Join(checkFiles(m.Inventory()), m.Inventory().CheckAllocated(held))
}

func isPartitioned(gpu inventory.GPU) bool {
	return len(gpu.Devices) > 1 || gpu.Devices[0].Parent != ""
}

func (m *Machine) hasChangedMode(number int) bool {
	s := m.Sampler.Latest()
	return s != nil && slices.ContainsFunc(s.GPUs, func(gpu telemetry.GPU) bool { return gpu.Number == number && gpu.HasChangedMode() })
}

// checkPartitions lists the devices again if held includes a part of a GPU or one whose MIG mode has changed, and fails if that GPU is now
// divided otherwise than the inventory says. The driver lets an administrator replace idle MIG instances at any time, and tells nobody.
func (m *Machine) checkPartitions(ctx context.Context, held []*pb.AllocatedGres) error {
	gpus := slices.DeleteFunc(m.physicalGPUs(), func(gpu inventory.GPU) bool {
		return !isPartitioned(gpu) && !m.hasChangedMode(gpu.Number) || len(telemetry.Assign(0, held, []inventory.GPU{gpu})) == 0
	})
	if len(gpus) == 0 || m.cfg.IsDeclared {
		return nil
	}
	probing, cancel := context.WithTimeout(ctx, probeWait)
	defer cancel()
	m.Recheck(probing)
	changed := -1
	isKnown := m.cfg.Loop.Call(ctx, func() {
		changed = slices.IndexFunc(gpus, func(gpu inventory.GPU) bool { return m.discovery.isReconfigured(gpu.BusID) })
	})
	switch {
	case !isKnown:
		return errors.New("failed to check the partitions of the GPUs")
	case changed >= 0:
		return fmt.Errorf("%s has been reconfigured since it was allocated", gpus[changed].Name())
	}
	return nil
}
