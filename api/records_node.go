package api

import (
	"math"

	"muster/gres"
	"muster/job"
	"muster/partition"
)

// NodeQuery selects node records. An empty list matches all nodes.
type NodeQuery struct {
	WithAddresses bool     `wire:"235"` // include all addresses of each node
	Names         []string `wire:"1"`   // individual names, not hostlist expressions
	WithFrag      bool     `wire:"4"`   // include GPU fragmentation
}

// NodeList is one chunk of the response to a NodeQuery. The first chunk carries all partitions,
// because nodes are displayed by partition.
type NodeList struct {
	Now        job.Time          `wire:"1"`
	Cluster    string            `wire:"2"`
	Nodes      []NodeRecord      `wire:"3"`
	Partitions []PartitionRecord `wire:"4"`
}

// NodeBase is a node's base state as Slurm displays it. Unlike the stored state, it reflects the
// jobs running on the node.
type NodeBase uint8

// Base states of a node.
const (
	NodeUnknown NodeBase = iota
	NodeDown
	NodeIdle
	NodeAllocated
	NodeMixed
	NodeFuture
)

// NodeFlag is a set of flags that qualify a node's base state. The low bits equal those of
// partition.NodeFlag; the high bits are derived from jobs, reservations and the scheduler's plan.
type NodeFlag uint32

// Node state flags.
const (
	NodeDrain NodeFlag = 1 << iota
	NodeFail
	NodeNoResponse
	NodeMaint
	NodeReboot
	NodeInvalid
	NodeConfigStale
	_ // partition.NodeLost
	NodeRebootIssued
	NodeCloud
	NodePowerDown
	NodePoweringDown
	NodePoweredDown
	NodePowerUp
	NodePoweringUp
	NodeCompleting NodeFlag = 1 << 16
	NodePlanned    NodeFlag = 1 << 17
	NodeReserved   NodeFlag = 1 << 18
	NodeDynamic    NodeFlag = 1 << 19

	// NodeOff is the mask of the flags that mark a node whose daemon is not running because of
	// power saving.
	NodeOff = NodePoweringDown | NodePoweredDown | NodePoweringUp
)

// NeverSuspend is the suspend time of a node that is never powered down for being idle.
const NeverSuspend = math.MaxUint32

// NodeRecord is the read-only view of a node. Memory and disk sizes are in MB.
type NodeRecord struct {
	Name        string             `wire:"1"`
	Base        NodeBase           `wire:"2"`
	Flags       NodeFlag           `wire:"3"`
	Shape       partition.Hardware `wire:"4"`
	Reported    partition.Hardware `wire:"5"` // hardware that the node reported
	Used        job.Resources      `wire:"6"`
	Restricted  string             `wire:"265"` // the cores that only jobs with GPUs may use, as in 0-1,8-9
	NodeLive    `wire:"inline"`
	HasLive     bool        `wire:"9"` // Load and FreeMemory are known
	GRES        []gres.Item `wire:"10"`
	Features    []string    `wire:"11"`
	Active      []string    `wire:"12"`
	Partitions  []string    `wire:"13"`
	Weight      uint32      `wire:"14"`
	Comment     string      `wire:"15"`
	Extra       string      `wire:"16"`
	Reason      string      `wire:"17"`
	ReasonBy    string      `wire:"18"`
	ReasonUID   uint32      `wire:"-"` // of ReasonBy; sinfo looks it up
	ReasonAt    job.Time    `wire:"20"`
	Address     string      `wire:"21"`
	Port        uint16      `wire:"22"`
	HostName    string      `wire:"23"`
	OS          string      `wire:"24"`
	Arch        string      `wire:"25"`
	Version     string      `wire:"26"`
	BootTime    job.Time    `wire:"27"`
	Started     job.Time    `wire:"28"`
	LastSeen    job.Time    `wire:"30"`
	Reservation string      `wire:"31"`
	GRESUsed    GRESUsage   `wire:"inline"`
	// FreeGPU is the node's free GPU capacity, and FragGPU the part of it that the next job is
	// expected to be unable to use. Both are in thousandths of a GPU and set only with
	// NodeQuery.WithFrag.
	FreeGPU uint64 `wire:"33"`
	FragGPU uint64 `wire:"34"`
	// Addresses lists the node's addresses in the order in which srun tries them. It is set only with
	// NodeQuery.WithAddresses.
	Addresses []string `wire:"235"`
	// Owner is the user who has exclusive use of the node (--exclusive=user), or "".
	Owner    string `wire:"35"`
	OwnerUID uint32 `wire:"36"`
	// GRESDrain lists the devices that health conditions keep jobs off, such as "gpu:h100:1(IDX:3)".
	GRESDrain string `wire:"38"`

	NoConsume    []string `wire:"105"` // names of the non-consumable entries of GRES
	CPUBind      string   `wire:"106"`
	InstanceID   string   `wire:"107"`
	InstanceType string   `wire:"108"`
	SparePool    string   `wire:"116"` // the partition whose spare pool contains the node
	SpareState   string   `wire:"117"` // IDLE, LENT or DRAINING; empty outside the pools
	SuspendTime  uint32   `wire:"230"` // idle seconds before it is powered down, or NeverSuspend

	// Clones lists the other machines that keep trying to connect as this node. It is set only with NodeQuery.WithAddresses.
	Clones     []partition.Clone `wire:"310"`
	RollbackAt job.Time          `wire:"311"` // see partition.Node.RollbackAt
}

// NodeLive is the part of a node's status that only the leader knows, because it
// is not replicated. The dispatcher fills it from heartbeats and reports, and it
// reaches NodeRecord unchanged.
type NodeLive struct {
	Load       uint32   `wire:"7"`  // load average, in hundredths
	FreeMemory uint64   `wire:"8"`  // MB
	LastBusy   job.Time `wire:"29"` // when a job last left the node; 0 if unknown
	// Usage is the load in the last heartbeat, which arrived at UsageAt; it may be nil and is
	// immutable. It names jobs, so it is sent only in a TopReply, where PrivateData applies.
	Usage   *NodeLoad `wire:"-"`
	UsageAt job.Time  `wire:"-"`
	// IsUnheard is set if the node has not connected since this leader was elected. The other fields are then zero.
	IsUnheard bool `wire:"-"`
}

// GRESUsage describes the GRES that jobs hold on a node.
type GRESUsage struct {
	Counts []gres.Item `wire:"32"` // per GRES kind
	// Allocated indexes for each entry of NodeRecord.GRES (gres.Inventory.UsedDetail), or empty.
	Details []string `wire:"37"`
}

// PartitionQuery selects partitions by name. An empty list selects all.
type PartitionQuery struct {
	Names []string `wire:"1"`
	// Topology requests the network topologies instead of partitions.
	Topology bool `wire:"2"`
}

// PartitionList is the response to a PartitionQuery.
type PartitionList struct {
	Cluster    string            `wire:"1"`
	Partitions []PartitionRecord `wire:"2"`
	Topology   []TopologyUnit    `wire:"3"` // units of all topologies
}

// TopologyUnit is a switch, a block or a group of blocks in a network topology.
type TopologyUnit struct {
	Topology string `wire:"1"`
	Name     string `wire:"2"`
	Block    bool   `wire:"3"`
	Level    uint32 `wire:"4"` // 0 for a leaf, to which nodes attach directly
	Nodes    string `wire:"5"` // hostlist of all nodes below the unit
	Switches string `wire:"6"` // hostlist of the direct child switches
	Size     uint32 `wire:"7"` // a block's node count, or its enforced block size
}

// PartitionRecord is the read-only view of a partition.
type PartitionRecord struct {
	Name          string        `wire:"1"`
	Nodes         string        `wire:"2"` // hostlist
	NodeSets      string        `wire:"3"` // ALL, or the comma-separated node sets in its node list
	Total         job.Resources `wire:"4"`
	Default       bool          `wire:"5"`
	State         string        `wire:"6"` // UP, DOWN, DRAIN, INACTIVE
	MaxTime       job.Minutes   `wire:"7"`
	DefaultTime   job.Minutes   `wire:"8"`
	MaxNodes      *uint32       `wire:"9"` // nil means no limit
	MinNodes      uint32        `wire:"10"`
	PriorityTier  uint16        `wire:"11"`
	JobFactor     uint16        `wire:"12"`
	DefMemory     job.Memory    `wire:"13"`
	MaxMemory     job.Memory    `wire:"14"`
	MaxCPUsNode   *uint32       `wire:"15"` // nil means no limit
	OverSubscribe string        `wire:"16"`
	AllowAccounts []string      `wire:"17"`
	DenyAccounts  []string      `wire:"18"`
	AllowGroups   []string      `wire:"19"`
	AllowQOS      []string      `wire:"20"`
	DenyQOS       []string      `wire:"21"`
	QOS           string        `wire:"22"`
	Hidden        bool          `wire:"23"`
	RootOnly      bool          `wire:"24"`
	ReqResv       bool          `wire:"25"`
	DisableRoot   bool          `wire:"26"`
	LLN           bool          `wire:"27"`
	PreemptMode   string        `wire:"28"`
	GraceTime     uint32        `wire:"29"`
	Alternate     string        `wire:"30"`
	NodeNames     []string      `wire:"31"` // set only in a NodeList response
	Billing       string        `wire:"32"` // TRESBillingWeights

	// See partition.Partition.
	MaxCPUsSocket *uint32 `wire:"33"`
	ExclusiveUser bool    `wire:"34"`
	ZeroMaxTime   bool    `wire:"35"`
	RequiresTime  bool    `wire:"36"`

	GPUDefaults job.GPUDefaults `wire:"105"`
	CPUBind     string          `wire:"106"`
	SpareNodes  uint32          `wire:"116"` // configured size of the spare pool
	SparePool   string          `wire:"117"` // host list of the pool's nodes that are ready
	AllocNodes  string          `wire:"250"` // host list; "" means all

	Power PartitionPower `wire:"230"`
}

// PartitionPower holds a partition's power saving settings. Times are in seconds, and nil where the
// cluster's value applies.
type PartitionPower struct {
	Enabled        bool    `wire:"1"` // the cluster has power saving
	SuspendTime    *uint32 `wire:"2"` // may be NeverSuspend
	SuspendTimeout *uint32 `wire:"3"`
	ResumeTimeout  *uint32 `wire:"4"`
	DownOnIdle     bool    `wire:"5"`
}
