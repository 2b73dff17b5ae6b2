package settings

import (
	"slices"

	"muster/gres"
	"muster/health"
	"muster/job/failure"
	"muster/partition"
)

// Node holds the settings that the leader sends to one node. A new configuration applies at once, also
// to running jobs. Every compute node can read these settings, so they must include no secrets.
type Node struct {
	Timers   Timers               `wire:"1"`
	Programs Programs             `wire:"2"` // without those that the leader runs
	Access   Access               `wire:"3"`
	Cache    Cache                `wire:"4"`
	Health   health.NodeConfig    `wire:"5"`
	GRES     partition.GRESPolicy `wire:"6"`

	SignalChildren bool `wire:"7"` // SignalChildrenProcesses
	SendUserSignal bool `wire:"8"` // PreemptParameters=send_user_signal
	PrivateJobs    bool `wire:"9"` // private_data includes jobs
	// Containers serve the enroot command and the node's checks. A job uses those of its Launch.
	Containers Containers `wire:"18"`

	FailureSignatures []failure.SiteSignature `wire:"185"`

	// The remaining fields differ between nodes.

	ScratchDir   string        `wire:"10"` // parent of the per-job directories; "" if there are none
	GPUMonitor   []string      `wire:"11"` // command line
	DeclaresGRES bool          `wire:"12"` // the node's GRES are declared instead of detected
	Devices      []gres.Device `wire:"13"` // as declared
	NICRoles     []gres.NIC    `wire:"14"` // as declared
	// HugePageSizes lists the page sizes, in bytes, for which jobs are limited to their allocation.
	HugePageSizes []uint64 `wire:"15"`
	// HugePageCounts holds the number of pages that the node declares for each of HugePageSizes.
	HugePageCounts []uint64 `wire:"115"`
	// TopologyAddress is the node's path from the top of the network topology, and TopologyPattern the
	// kind of each element (SLURM_TOPOLOGY_ADDR and SLURM_TOPOLOGY_ADDR_PATTERN).
	TopologyAddress string `wire:"16"`
	TopologyPattern string `wire:"17"`
	// ShardsPerGPU is how many shards, or units of gres/mps, make up a GPU.
	ShardsPerGPU uint32 `wire:"260"`
	// Size is the hardware that the scheduler assumes. Allocations refer to its cores.
	Size partition.Hardware `wire:"19"`
}

// ForNode returns the settings of node n, for which the given devices are declared. topology
// gives its address, and may be nil.
func (c *Cluster) ForNode(n *partition.Node, declared []gres.Device, topology *partition.Topology) *Node {
	inventory := n.FullGRES()
	s := &Node{
		Timers: c.Timers, Programs: c.Programs, Access: c.Access, Cache: c.Cache, Health: c.Health.Node, GRES: c.Policy.GRES,
		SignalChildren: c.Policy.Tasks.SignalChildren,
		SendUserSignal: c.Policy.Preempt.SendUserSignal,
		PrivateJobs:    slices.Contains(c.Policy.Permissions.PrivateData, "jobs"),
		Containers:     c.Containers,

		FailureSignatures: c.FailureSignatures,

		ScratchDir: n.Scratch, GPUMonitor: n.GPUMonitor, Devices: declared, NICRoles: n.GRES.Roles,
		DeclaresGRES: inventory.IsDeclared(),
		ShardsPerGPU: uint32(inventory.Shards().PerGPU),
		Size:         n.Size(),
	}
	s.Programs.PrologSlurmctld = nil
	s.Programs.EpilogSlurmctld = nil
	s.TopologyAddress, s.TopologyPattern = topology.Address(n.Name)
	for _, item := range n.GRES.Counts {
		if size, ok := gres.ParsePageSize(item.Type); ok && item.Name == gres.HugePages {
			s.HugePageSizes = append(s.HugePageSizes, size)
			s.HugePageCounts = append(s.HugePageCounts, item.Count)
		}
	}
	return s
}

// Launch holds the settings that an attempt keeps from its launch to its teardown, even if the
// configuration changes or noded restarts. They are sent and stored with every launch, so keep them small.
type Launch struct {
	Programs   JobPrograms `wire:"1"`
	Access     Access      `wire:"2"`
	Cache      Cache       `wire:"3"`
	Containers Containers  `wire:"4"`
}

// ForLaunch returns the settings of the attempts that are launched under this configuration.
func (c *Cluster) ForLaunch() *Launch {
	return &Launch{Programs: c.Programs.JobPrograms, Access: c.Access, Cache: c.Cache, Containers: c.Containers}
}
