// Package telemetry samples a node's GPUs and network ports. The samples stay on the node.
package telemetry

import (
	"time"

	"muster/gres/gpumon"
)

// Snapshot holds the latest readings of a node. It is immutable once it is published.
type Snapshot struct {
	At time.Time // when the snapshot was published
	// GPUs lists the expected GPUs, followed by any others that the monitor reports. Until the monitor
	// has reported, their samples hold only identifiers.
	GPUs   []GPU
	GPUsAt time.Time // when the GPUs were sampled; zero if never
	// MonitorError explains why GPUs is missing or out of date. It is empty if the GPU monitor
	// works or the node needs none.
	MonitorError string
	Ports        []Port
	PortsAt      time.Time // when the ports were read; zero if never
}

// GPU is the sample of a physical GPU, with the GRES devices that the GPU provides.
type GPU struct {
	Name    string   // such as "gpu3"
	Number  int      // position among the GPUs of the host, such as 3
	GRES    string   // GRES name, usually "gpu"; empty if jobs cannot be given this GPU
	Indexes []uint32 // GRES device indexes: one for a whole GPU, several for its MIG slices
	LastXid uint32   // the most recent Xid since the GPU was reset; 0 if none
	// Sample.Resets never decreases within one process, and counts the resets by ResetGPU too.
	Sample gpumon.Sample
}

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

	// Counters since boot.
	ReceivedBytes uint64
	SentBytes     uint64
	Errors        uint64
	LinkDowns     uint64
}
