package partition

import (
	"muster/job"
)

// MaxPartitions is the maximum number of partitions. The scheduler indexes them with 16 bits.
const MaxPartitions = 10_000

// Partition is a set of nodes with the limits and access rules for jobs queued on it. Most fields
// match the partition parameters of slurm.conf(5).
type Partition struct {
	Name           string           `wire:"1"`
	Nodes          []job.NodeID     `wire:"2"` // in the order of cluster.toml
	NodeList       string           `wire:"3"` // as written in cluster.toml; see Cluster.NodeSelector
	Default        bool             `wire:"4"`
	State          PartitionState   `wire:"5"`
	MaxTime        job.Minutes      `wire:"6"` // 0 or Unlimited means no limit; see ZeroMaxTime
	DefaultTime    job.Minutes      `wire:"7"` // 0 means unset; see RequiresTime
	MaxNodes       *uint32          `wire:"8"` // nil means no limit
	MinNodes       uint32           `wire:"9"`
	PriorityTier   uint16           `wire:"10"`
	JobFactor      uint16           `wire:"11"` // PriorityJobFactor
	DefMemory      job.Memory       `wire:"12"`
	MaxMemory      job.Memory       `wire:"13"`
	MaxCPUsPerNode *uint32          `wire:"14"` // for all of its jobs together; nil means no limit
	OverSubscribe  string           `wire:"15"` // as returned by ParseOverSubscribe; empty means NO
	AllowAccounts  []string         `wire:"16"`
	DenyAccounts   []string         `wire:"17"`
	AllowGroups    []string         `wire:"18"`
	AllowQOS       []string         `wire:"19"`
	DenyQOS        []string         `wire:"20"`
	QOS            string           `wire:"21"`
	Hidden         bool             `wire:"22"`
	RootOnly       bool             `wire:"23"`
	ReqResv        bool             `wire:"24"`
	DisableRoot    bool             `wire:"25"`
	LLN            bool             `wire:"26"`
	PreemptMode    string           `wire:"27"`
	GraceTime      uint32           `wire:"28"` // seconds
	Fence          Fence            `wire:"29"`
	Alternate      string           `wire:"30"`
	Billing        []job.TRESWeight `wire:"31"` // TRESBillingWeights; if empty, CPUs are billed
	Topology       string           `wire:"32"` // name of the Topology; see state.Snapshot.TopologyOf

	MaxCPUsPerSocket *uint32 `wire:"33"` // like MaxCPUsPerNode
	// ExclusiveUser lets a node run the jobs of only one user at a time (Exclusive=USER).
	ExclusiveUser bool `wire:"34"`
	// ZeroMaxTime stands for MaxTime=0, which lets no job start.
	ZeroMaxTime bool `wire:"35"`
	// RequiresTime stands for DefaultTime=0, which refuses jobs without a time limit.
	RequiresTime bool `wire:"36"`

	GPUDefaults job.GPUDefaults `wire:"105"` // overrides Policy.GPUDefaults field by field
	CPUBind     string          `wire:"106"` // set with scontrol update; only displayed
	// SpareNodes is the size of the spare pool: the nodes that the partition keeps free of all but
	// preemptible jobs, as replacements for failed nodes.
	SpareNodes uint32 `wire:"116"`
	// AllocNodes is a hostlist expression of the hosts that may submit jobs; "" means all.
	AllocNodes string `wire:"250"`

	Power PartitionPower `wire:"210"`
}

// PartitionState determines whether a partition accepts and starts jobs (scontrol(1), State=).
type PartitionState uint8

// Partition states.
const (
	PartitionUp       PartitionState = iota
	PartitionDown                    // accepts jobs but starts none
	PartitionDrain                   // rejects new jobs but starts pending ones
	PartitionInactive                // neither accepts nor starts jobs
)

// String returns the state's name in Slurm.
func (s PartitionState) String() string {
	return [...]string{"UP", "DOWN", "DRAIN", "INACTIVE"}[min(s, PartitionInactive)]
}

// Fence determines when a job on an unresponsive node may be restarted elsewhere.
type Fence uint8

// Fencing modes. From cluster version 2 on, all but FenceNone guarantee that two attempts of a job never run at once.
const (
	FenceTimeout Fence = iota // after the node timeout, if the node must have frozen the old attempt; otherwise like FenceProof
	FenceProof                // once the node confirms, or a reboot proves, that the old attempt has ended
	FenceLease                // once the lease has expired, by when the node has frozen the old attempt
	FenceNone                 // since version 2; after the node timeout, even if the old attempt may still be running
)
