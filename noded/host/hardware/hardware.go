// Package hardware holds a node's current inventory, and keeps its telemetry in step with the inventory, the
// leader's configuration and the jobs that hold devices.
package hardware

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"muster/api/pb"
	"muster/conf/settings"
	"muster/gres"
	"muster/health"
	"muster/internal/atomicfile"
	"muster/internal/wire"
	"muster/job"
	"muster/noded/host/cgroup"
	"muster/noded/host/inventory"
	"muster/noded/loop"
	"muster/noded/telemetry"
)

// gpuConfigFile, in the data directory, holds part of the last configuration. With it, a restarted daemon monitors
// the same GPUs under the same names, and terminates jobs in the same way, before it reaches the leader.
const gpuConfigFile = "gpu-config"

// Config configures a Machine.
type Config struct {
	DataDir     string
	BootID      string
	JobMapDir   string       // see telemetry.JobMap
	HostRoot    string       // see telemetry.Config
	NVML        string       // path of muster-nvml
	GPUMonitor  []string     // command line of the GPU monitor, unless the leader names one
	IsDeclared  bool         // the inventory comes from a file, so no GPU monitor adds to it
	InContainer bool         // the node offers only the devices that its container was given
	Tree        *cgroup.Tree // nil if cgroups are unavailable
	Loop        *loop.Loop
	// Save, if set, runs the writes to DataDir in the background; see loop.Loop.Save.
	Save func(write func())
	Log  *slog.Logger

	// Launches returns the attempts on the node. It is called on the event loop.
	Launches func() []*pb.Launch
	// OnChange is called on the event loop if the node must register again with its hardware.
	OnChange func()
	// OnDevices is called on the event loop with the faults of the GPUs' drivers. The result of CheckDevices may have changed too.
	OnDevices func([]health.Finding)
}

// Machine is the hardware of a node. Its methods must be called on the event loop unless documented otherwise.
type Machine struct {
	Sampler *telemetry.Sampler
	JobMap  *telemetry.JobMap

	cfg          Config
	inv          atomic.Pointer[inventory.Inventory]
	saved        atomic.Pointer[settings.Node] // the content of gpuConfigFile
	fabric       atomic.Pointer[Fabric]
	managesIMEX  atomic.Bool
	allocated    atomic.Pointer[cgroup.ClosedFiles] // see allocatedGPUs
	reallocated  chan struct{}                      // receives a value when allocated has changed
	warnOfLogins sync.Once

	config    *settings.Node // the last configuration from the leader; nil if there is none
	discovery discovery
}

// New returns the machine with the inventory inv, to which it adds the devices unless they are declared. The caller runs its
// Sampler and JobMap.
func New(cfg Config, inv *inventory.Inventory) (*Machine, error) {
	m := &Machine{JobMap: telemetry.NewJobMap(cfg.JobMapDir, cfg.Log), cfg: cfg, reallocated: make(chan struct{}, 1)}
	m.allocated.Store(new(cgroup.ClosedFiles))
	m.inv.Store(inv)
	m.fabric.Store(&Fabric{})
	sampler := telemetry.Config{HostRoot: cfg.HostRoot, Log: cfg.Log}
	if !cfg.IsDeclared {
		sampler.NVML = cfg.NVML
		sampler.OnInventory = m.submitInventory
	}
	m.Sampler = telemetry.NewSampler(sampler)
	saved := new(settings.Node)
	encoded, err := os.ReadFile(filepath.Join(cfg.DataDir, gpuConfigFile))
	if err == nil {
		err = wire.Decode(encoded, saved)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		cfg.Log.Warn("failed to read the saved GPU configuration", "err", err)
	}
	if err != nil {
		saved = &settings.Node{Timers: settings.Timers{KillWait: 30}} // the default of kill_wait
	}
	m.saved.Store(saved)
	m.inv.Store(m.Inventory().WithSize(saved.Size))
	if !cfg.IsDeclared {
		return m, m.restoreCards()
	}
	m.configureSampler()
	return m, nil
}

// Inventory returns the current inventory. It is safe for concurrent use.
func (m *Machine) Inventory() *inventory.Inventory { return m.inv.Load() }

// HidesJobs reports whether the metrics must not identify jobs. It is safe for concurrent use.
func (m *Machine) HidesJobs() bool { return m.saved.Load().PrivateJobs }

// RefusesScrapes reports whether the node must serve no metrics. It is safe for concurrent use.
func (m *Machine) RefusesScrapes() bool { return m.saved.Load().Access.NoMetrics }

// SavedSettings returns the settings that a restarted node needs before it has reached the leader. All others are
// zero. The result must not be modified.
func (m *Machine) SavedSettings() *settings.Node { return m.saved.Load() }

// Configure applies a configuration from the leader.
func (m *Machine) Configure(w *settings.Node) {
	if m.config != nil && !sameGRESDeclaration(m.config, w) {
		m.cfg.OnChange() // the leader combines the declaration with the inventory in a hello
		m.discovery.checks.Request()
	}
	m.config = w
	m.managesIMEX.Store(w.GRES.IMEXChannels > 0)
	before := m.Inventory()
	m.applyConfig(before)
	if inv := m.Inventory(); !slices.Equal(inv.Layout, before.Layout) {
		if len(inv.Layout) != len(inv.Machine) {
			m.cfg.Log.Warn("the node does not declare as many CPUs as its machine has", "declared", len(inv.Layout), "online", len(inv.Machine))
		}
		if len(inv.Devices) > 0 {
			m.cfg.OnChange() // a hello names the declared cores near each device
		}
	}
	subset := &settings.Node{Devices: w.Devices, GPUMonitor: w.GPUMonitor, PrivateJobs: w.PrivateJobs, Access: w.Access, Size: w.Size}
	subset.Health.Checks.SampleIntervalMS = w.Health.Checks.SampleIntervalMS
	subset.GRES.CloseToLogins = w.GRES.CloseToLogins
	subset.Timers.KillWait = w.Timers.KillWait
	subset.SignalChildren = w.SignalChildren
	subset.SendUserSignal = w.SendUserSignal
	if reflect.DeepEqual(subset, m.saved.Load()) {
		return
	}
	m.saved.Store(subset)
	m.save(gpuConfigFile, wire.Encode(nil, subset))
	m.configureSampler()
	m.UpdateJobMap()
}

// save replaces a file in the data directory.
func (m *Machine) save(name string, data []byte) {
	write := func() {
		if err := atomicfile.Write(filepath.Join(m.cfg.DataDir, name), data, 0o600); err != nil {
			m.cfg.Log.Warn("failed to save the node's devices or their configuration", "err", err)
		}
	}
	if m.cfg.Save == nil {
		write()
	} else {
		m.cfg.Save(write)
	}
}

func sameGRESDeclaration(a, b *settings.Node) bool {
	return a.DeclaresGRES == b.DeclaresGRES && reflect.DeepEqual(a.Devices, b.Devices)
}

// applyConfig merges the leader's device configuration into base, and makes the result the inventory.
func (m *Machine) applyConfig(base *inventory.Inventory) {
	inv := base.WithConfig(m.config)
	if names := inv.UnknownNICs(); names != nil {
		m.cfg.Log.Warn("NICs configured in cluster.toml were not found; `muster gres show` lists the detected ones", "nics", names)
	}
	inv.HugePageSizes = slices.DeleteFunc(slices.Clone(inv.HugePageSizes), func(size uint64) bool {
		err := cgroup.ErrUnavailable
		if m.cfg.Tree != nil {
			err = m.cfg.Tree.EnableHugePages(size)
		}
		if err != nil {
			m.cfg.Log.Warn("cannot enforce huge page limits; jobs can use more than they requested", "page_bytes", size, "err", err)
		}
		return err != nil
	})
	m.inv.Store(inv)
}

// SetTmpDisk makes the disk that holds dir the one to which --tmp refers; "" is the default directory.
func (m *Machine) SetTmpDisk(dir string) error {
	size, err := inventory.DiskMB(cmp.Or(dir, inventory.TmpDir))
	if err != nil || size == m.Inventory().TmpDiskMB {
		return err
	}
	inv := *m.Inventory()
	inv.TmpDiskMB = size
	m.inv.Store(&inv)
	m.cfg.OnChange()
	return nil
}

// physicalGPUs returns the node's GPUs according to the last known configuration.
func (m *Machine) physicalGPUs() []inventory.GPU {
	return m.Inventory().WithConfig(m.saved.Load()).GPUs()
}

func (m *Machine) configureSampler() {
	command := m.saved.Load().GPUMonitor
	if len(command) == 0 {
		command = m.cfg.GPUMonitor
	}
	m.Sampler.SetInterval(time.Duration(m.saved.Load().Health.Checks.SampleIntervalMS) * time.Millisecond)
	m.Sampler.Configure(m.physicalGPUs(), command)
}

// assignments returns the GPUs that each job on the node holds, sorted by job ID.
func (m *Machine) assignments() []telemetry.Assignment {
	gpus := m.physicalGPUs()
	var assignments []telemetry.Assignment
	for _, l := range m.cfg.Launches() {
		assignments = append(assignments, telemetry.Assign(job.ID(l.Attempt.GetJob()), l.GetResources().GetDevices(), gpus)...)
	}
	slices.SortFunc(assignments, func(a, b telemetry.Assignment) int {
		return cmp.Or(cmp.Compare(a.Job, b.Job), cmp.Compare(a.GPU, b.GPU), cmp.Compare(a.Instance, b.Instance))
	})
	return slices.Compact(assignments) // two attempts of a job can overlap during cleanup
}

// UpdateJobMap publishes which jobs hold which GPUs.
func (m *Machine) UpdateJobMap() {
	m.JobMap.Set(m.assignments())
	m.updateAllocated()
	m.updateRelease()
}

// HoldsGPUs reports whether an attempt holds a GPU of this node, or a slice or shard of one. It is safe for concurrent use.
func (m *Machine) HoldsGPUs(l *pb.Launch) bool {
	devices := l.GetResources().GetDevices()
	hasShards := slices.ContainsFunc(devices, func(g *pb.AllocatedGres) bool { return gres.IsShard(g.Name) })
	return hasShards || len(telemetry.Assign(job.ID(l.Attempt.GetJob()), devices, m.physicalGPUs())) > 0
}

func (m *Machine) hasGPUJobs() bool { return slices.ContainsFunc(m.cfg.Launches(), m.HoldsGPUs) }

// BeginReset returns an error if a reset of the named GPU would disturb a job on the node. If it would disturb the other
// GPUs too, new jobs wait for them until the caller calls end, which is safe for concurrent use.
func (m *Machine) BeginReset(name string) (end func(), err error) {
	gpus := m.Sampler.Latest().GPUs
	i := slices.IndexFunc(gpus, func(g telemetry.GPU) bool { return g.Name == name })
	if i < 0 {
		return nil, errors.New("the node does not monitor " + name)
	}
	for _, a := range m.assignments() {
		if a.GPU == gpus[i].Number {
			return nil, fmt.Errorf("job %d still holds %s", a.Job, name)
		}
	}
	if !m.Sampler.ResetsAllGPUs() {
		return func() { m.discovery.checks.Request() }, nil
	}
	if m.hasGPUJobs() {
		return nil, fmt.Errorf("a reset of %s can reset the node's other devices too, and jobs are using them", name)
	}
	return m.Sampler.HoldGPUs(), nil
}
