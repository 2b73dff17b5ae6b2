// Package telemetry samples a node's GPUs and network ports. The samples stay on the node.
package telemetry

import (
	"cmp"
	"time"

	"muster/gres/gpumon"
)

// Snapshot holds the latest readings of a node. It is immutable once it is published.
type Snapshot struct {
	At time.Time // when the snapshot was published
	// GPUs lists the node's GPUs, followed by any others that the monitor reports. Until the monitor
	// has reported, and if none covers them, their samples hold only identifiers.
	GPUs   []GPU
	GPUsAt time.Time // when the GPUs were sampled; zero if never
	// ForeignGPUs are the PCI addresses of the host's GPUs that belong to other containers. Their faults are not the node's.
	ForeignGPUs []string
	// MonitorError explains why GPUs is missing or out of date. It is empty if the GPU monitor
	// works or the node needs none.
	MonitorError string
	IsPaused     bool // see Sampler.Pause
	Ports        []Port
	PortsAt      time.Time // when the ports and the PCI bus were read; zero if never
}

// Failure returns why one of the snapshot's GPUs has no current readings, or "" if it has.
func (s *Snapshot) Failure(gpu *GPU) string {
	reason := cmp.Or(s.MonitorError, gpu.Sample.Unmonitored)
	if s.IsPaused {
		reason = "the node is drained"
	}
	if gpu.Sample.Lost == GoneFromBus || reason == "" {
		return gpu.Sample.Failure()
	}
	return "unmonitored: " + reason
}

// GoneFromBus is Sample.Lost of a GPU that is no longer on the PCI bus.
const GoneFromBus = "no longer on the PCI bus"

// GPU is the sample of a physical GPU, with the GRES devices that the GPU provides.
type GPU struct {
	Name     string    // such as "gpu3"
	Number   int       // position among the GPUs of the host, such as 3
	GRES     string    // GRES name, usually "gpu"; empty if jobs cannot be given this GPU
	Indexes  []uint32  // GRES device indexes: one for a whole GPU, several for its MIG slices
	IsSliced bool      // the node's inventory has it in MIG mode
	PCI      *PCIState // nil if the GPU was not found on the bus, or the bus cannot be read
	LastXid  uint32    // the most recent Xid since the GPU was reset; 0 if none
	// Sample.Resets never decreases within one process, and counts the resets by ResetGPU too.
	Sample gpumon.Sample
}

// HasMonitor reports whether the node's GPU monitor is responsible for the GPU.
func (g *GPU) HasMonitor() bool { return g.Sample.Index != noIndex }

// InMIGMode reports whether the GPU is in MIG mode now, as far as that is known.
func (g *GPU) InMIGMode() bool {
	if g.Sample.MIG != nil {
		return *g.Sample.MIG
	}
	return g.IsSliced
}

// HasChangedMode reports whether MIG has been turned on or off since the node adopted its inventory.
func (g *GPU) HasChangedMode() bool { return g.GRES != "" && g.InMIGMode() != g.IsSliced }

// Port is the state of a network interface or an InfiniBand port.
type Port struct {
	Name string // such as "eth0" or "mlx5_0/1"
	RDMA bool
	// IsBond is set for an interface whose traffic other ports count too.
	IsBond bool
	Up     bool
	// State is the kernel's name for the state, such as "up" or "ACTIVE".
	State         string
	BitsPerSecond uint64 // 0 if unknown

	// The next three fields are set only for RDMA ports. Kind is equal for identical ports.
	Kind, Firmware string
	// IsVirtual is set for an SR-IOV function of this host's NIC. Such ports come and go with containers and virtual
	// machines.
	IsVirtual bool

	// Counters since boot. A nil counter was not measured.
	ReceivedBytes, SentBytes, Errors, LinkDowns *uint64
	// FullCounters names the error counters of an RDMA port that have reached their maximum, and no longer count.
	FullCounters []string `json:",omitempty"`
}
