package noded

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"sync/atomic"

	"muster/conf/settings"
	"muster/gres/gpumon"
	"muster/internal/wire"
	"muster/job"
	"muster/noded/exporter"
	"muster/noded/inventory"
	"muster/noded/telemetry"
)

// gpuConfigFile, in the data directory, holds the GPU settings from the last configuration. With
// it, a restarted daemon monitors the same GPUs under the same names before it reaches the leader.
const gpuConfigFile = "gpu-config"

// gpuSetup connects the node's inventory and jobs to its telemetry.
type gpuSetup struct {
	jobMap      *telemetry.JobMap
	inventories chan monitorInventory
	privateJobs atomic.Bool // the metrics must not identify jobs
	noMetrics   atomic.Bool // scrapes must be refused

	// Owned by the event loop.
	saved        *settings.Node // the content of gpuConfigFile
	config       *settings.Node // the last configuration from the leader; nil if there is none
	hasInventory bool           // a GPU monitor's inventory has been applied
}

// monitorInventory is the inventory of a GPU monitor, which waits until applied is closed.
type monitorInventory struct {
	devices []gpumon.Device
	applied chan struct{}
}

// openTelemetry creates the sampler, which run starts.
func (n *Node) openTelemetry() {
	n.gpus = &gpuSetup{
		jobMap:      telemetry.NewJobMap(cmp.Or(n.cfg.JobMapDir, filepath.Join(n.cfg.DataDir, "gpu-jobs")), n.log),
		inventories: make(chan monitorInventory),
		saved:       &settings.Node{},
	}
	cfg := telemetry.Config{HostRoot: n.cfg.HostRoot, Log: n.log}
	if n.cfg.InventoryFile == "" {
		self, _ := os.Executable() // without it, muster-nvml is looked up in PATH
		cfg.NVML = cmp.Or(n.cfg.NVML, filepath.Join(filepath.Dir(self), "muster-nvml"))
		cfg.OnInventory = n.gpus.submitInventory
	}
	n.sampler = telemetry.NewSampler(cfg)
	saved, err := os.ReadFile(filepath.Join(n.cfg.DataDir, gpuConfigFile))
	if err == nil {
		err = wire.Decode(saved, n.gpus.saved)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		n.log.Warn("failed to read the saved GPU configuration", "err", err)
		n.gpus.saved = &settings.Node{}
	}
	n.configureSampler()
}

// configureTelemetry applies the GPU settings of a configuration from the leader.
func (n *Node) configureTelemetry(w *settings.Node) {
	n.gpus.config = w
	subset := &settings.Node{Devices: w.Devices, GPUMonitor: w.GPUMonitor, PrivateJobs: w.PrivateJobs, Access: w.Access}
	if reflect.DeepEqual(subset, n.gpus.saved) {
		return
	}
	n.gpus.saved = subset
	if err := os.WriteFile(filepath.Join(n.cfg.DataDir, gpuConfigFile), wire.Encode(nil, subset), 0o600); err != nil {
		n.log.Warn("failed to save the GPU configuration", "err", err)
	}
	n.configureSampler()
	n.updateJobMap()
}

// physicalGPUs returns the node's GPUs according to the last known configuration.
func (n *Node) physicalGPUs() []inventory.GPU { return n.inventory().WithConfig(n.gpus.saved).GPUs() }

func (n *Node) configureSampler() {
	n.gpus.privateJobs.Store(n.gpus.saved.PrivateJobs)
	n.gpus.noMetrics.Store(n.gpus.saved.Access.NoMetrics)
	command := n.gpus.saved.GPUMonitor
	if len(command) == 0 {
		command = n.cfg.GPUMonitor
	}
	n.sampler.Configure(n.physicalGPUs(), command)
}

// submitInventory hands a monitor's inventory to the node and waits until it has been applied.
func (g *gpuSetup) submitInventory(ctx context.Context, devices []gpumon.Device) {
	request := monitorInventory{devices: devices, applied: make(chan struct{})}
	select {
	case g.inventories <- request:
	case <-ctx.Done():
	}
	select {
	case <-request.applied:
	case <-ctx.Done():
	}
}

// awaitFirstSnapshot waits until the GPU monitor has reported or failed, so that the node
// registers with its GPUs' models and MIG slices. It runs before the event loop.
func (n *Node) awaitFirstSnapshot(ctx context.Context) {
	for {
		select {
		case request := <-n.gpus.inventories:
			n.applyMonitorInventory(request)
		case <-n.sampler.Ready():
			return
		case <-ctx.Done():
			return
		}
	}
}

// watchInventory applies the inventory of a GPU monitor that starts working after the node has
// registered, until ctx is canceled.
func (n *Node) watchInventory(ctx context.Context) {
	for {
		select {
		case request := <-n.gpus.inventories:
			n.post(ctx, func() {
				if n.applyMonitorInventory(request) {
					n.updateJobMap()
					n.link.reconnect()
				}
			})
		case <-ctx.Done():
			return
		}
	}
}

// applyMonitorInventory detects the hardware again with the details from the GPU monitor, and
// reports whether it did. Only the first inventory is used, because a later one that lacks a failed
// GPU's slices would renumber the devices of running jobs.
func (n *Node) applyMonitorInventory(request monitorInventory) bool {
	defer close(request.applied)
	if n.gpus.hasInventory {
		return false
	}
	inv, err := inventory.Detect("", request.devices)
	if err != nil {
		n.log.Warn("failed to apply the GPU monitor's inventory", "err", err)
		return false
	}
	n.gpus.hasInventory = true
	if n.gpus.config == nil {
		n.inv.Store(inv)
	} else {
		n.applyDevices(inv, n.gpus.config)
	}
	n.configureSampler()
	return true
}

func (a *attempt) holdsDevices() bool { return len(a.launch.GetResources().GetDevices()) > 0 }

// gpuAssignments returns the GPUs that each job on the node holds, sorted by job ID.
func (n *Node) gpuAssignments() []telemetry.Assignment {
	gpus := n.physicalGPUs()
	var assignments []telemetry.Assignment
	for _, a := range n.attempts {
		assignments = append(assignments, telemetry.Assign(job.ID(a.key.Job), a.launch.GetResources().GetDevices(), gpus)...)
	}
	slices.SortFunc(assignments, func(a, b telemetry.Assignment) int {
		return cmp.Or(cmp.Compare(a.Job, b.Job), cmp.Compare(a.GPU, b.GPU), cmp.Compare(a.Instance, b.Instance))
	})
	return slices.Compact(assignments) // two attempts of a job can overlap during cleanup
}

func (n *Node) updateJobMap() { n.gpus.jobMap.Set(n.gpuAssignments()) }

// openExporter opens the port of the node's metrics, if it has one.
func (n *Node) openExporter() (err error) {
	if n.cfg.MetricsAddress == "" {
		return nil
	}
	n.exporter, err = exporter.Listen(exporter.Config{
		Address: n.cfg.MetricsAddress, Node: n.cfg.Name, DCGM: n.cfg.DCGMMetrics, Read: n.readMetrics, Log: n.log,
		Disabled: n.gpus.noMetrics.Load,
	})
	return err
}

// readMetrics returns the readings for one scrape. It runs outside the event loop.
func (n *Node) readMetrics() exporter.Readings {
	readings := exporter.Readings{Snapshot: n.sampler.Latest(), Cache: n.cache.Stats()}
	if !n.gpus.privateJobs.Load() {
		readings.Assignments = n.gpus.jobMap.Assignments()
		readings.Jobs = n.usage.Jobs()
	}
	return readings
}
