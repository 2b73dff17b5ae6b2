package partition

import "muster/job"

// MaxPartitions is the maximum number of partitions. The scheduler indexes them with 16 bits.
const MaxPartitions = 10_000

// MaxOrderClasses is the maximum length of Policy.OrderClasses. The scheduler indexes the classes
// with 8 bits.
const MaxOrderClasses = 100

// Partition is a set of nodes with the limits and access rules for jobs queued on it. Most fields
// match the partition parameters of slurm.conf(5).
type Partition struct {
	Name           string
	Nodes          []job.NodeID // in the order of cluster.toml
	NodeList       string       // host list as written in cluster.toml
	Default        bool
	State          PartitionState
	MaxTime        job.Minutes // 0 or Unlimited means no limit
	DefaultTime    job.Minutes
	MaxNodes       uint32 // 0 means no limit
	MinNodes       uint32
	PriorityTier   uint16
	JobFactor      uint16 // PriorityJobFactor
	DefMemory      job.Memory
	MaxMemory      job.Memory
	MaxCPUsPerNode uint32
	OverSubscribe  string // as returned by ParseOverSubscribe; empty means NO
	AllowAccounts  []string
	DenyAccounts   []string
	AllowGroups    []string
	AllowQOS       []string
	DenyQOS        []string
	QOS            string
	Hidden         bool
	RootOnly       bool
	ReqResv        bool
	DisableRoot    bool
	LLN            bool
	PreemptMode    string
	GraceTime      uint32 // seconds
	Fence          Fence
	Alternate      string
	Billing        []TRESWeight // TRESBillingWeights; if empty, CPUs are billed
	Topology       string       // name of the Topology, "" for a flat network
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

// Fence determines when a job on an unresponsive node may be restarted elsewhere.
type Fence uint8

// Fencing modes. FenceProof and FenceLease guarantee that two attempts of a job never run at once.
const (
	FenceTimeout Fence = iota // after the node timeout, even if the old attempt may still be running
	FenceProof                // once the node confirms, or a reboot proves, that the old attempt has ended
	FenceLease                // once the lease has expired, by when the node has frozen the old attempt
)
