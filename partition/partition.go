// Package partition is the shape of the cluster: nodes, partitions,
// reservations, licences and the network topology. It answers "may this job be
// here, and if not, why".
package partition

import (
	"muster/gres"
	"muster/job"
)

// Node is one machine: what it has, what it reported, and what admins said.
// Records are immutable once they are in a table.
type Node struct {
	ID       job.NodeID
	Name     string
	Declared Shape // what the cluster file says
	Found    Shape // what the node reported; zero before it registered
	Gres     gres.Inventory
	Features []string // available; active ones are the same until rebooted with others
	Active   []string
	Weight   uint32
	Comment  string
	Extra    string
	State    NodeState
	Admin    NodeFlag // drain, down and alike by an admin or by us, with a reason
	Reason   string
	ReasonBy string
	ReasonAt job.Time
	Address  []string
	Port     uint16
	HostName string
	OS, Arch string
	Version  string
	BootID   string
	Journal  string // id of the node daemon's own store
	BootTime job.Time
	Started  job.Time // of the node daemon
	LastSeen job.Time // coarse: when it last registered or fell silent
	LastBusy job.Time
	Since    job.Time // since when it is in its condition and of its size
	Scratch  string   // directory in which jobs get directories of their own; "": they get none
	Reboot   Reboot
}

// Reboot is a boot that somebody asked for (scontrol(1), reboot), while the node has
// NodeRebootRequested or NodeRebootIssued.
type Reboot struct {
	Issued  job.Time // when the node was to be told; 0: not yet
	Drained bool     // the request drained it; that ends with it
	Resume  bool     // it takes jobs again afterwards, also if it was drained before
	Down    bool     // it stays down afterwards
}

// Shape is a node's size. Memory and disk in MB of 2^20 bytes.
type Shape struct {
	Boards, Sockets, CoresPerSocket, ThreadsPerCore uint16
	CPUs                                            uint32
	MemoryMB                                        uint64
	TmpDiskMB                                       uint64
	CoreSpec                                        uint16 // cores kept from jobs
	MemSpecMB                                       uint64
}

// Cores is the number of cores.
func (s Shape) Cores() int { return int(s.Sockets) * int(s.CoresPerSocket) }

// NodeState is what is known of the node itself.
type NodeState uint8

// The base states of a node. Idle, allocated and mixed are not stored: they
// follow from the jobs on it.
const (
	NodeUnknown NodeState = iota // has never registered
	NodeUp
	NodeDown
	NodeFuture
)

// NodeFlag adds to the state of a node.
type NodeFlag uint32

// The flags of a node. The numbers are stored; never reorder them.
const (
	NodeDrain NodeFlag = 1 << iota
	NodeFail
	NodeNotResponding
	NodeMaint
	NodeRebootRequested // takes jobs until it has none, unless it is drained, too
	NodeInvalidReg      // registered with less than it declares
	NodeConfigStale     // has an older configuration
	NodeLost            // down because it fell silent: returns to service by itself
	NodeRebootIssued
)

// ForUser is the OverSubscribe of a partition whose jobs have their nodes for themselves,
// but get no more of them than they ask for (Exclusive=USER).
const ForUser = "USER"

// MaxPartitions is how many partitions a cluster may have: the planner counts them in 16 bits.
const MaxPartitions = 10_000

// MaxOrderClasses is how many classes of length the balanced order may have: it counts them in 8 bits.
const MaxOrderClasses = 100

// Partition is one queue and its rules.
type Partition struct {
	Name          string
	Nodes         []job.NodeID // in the order of the cluster file
	NodeList      string       // as written
	Default       bool
	State         PartitionState
	MaxTime       job.Minutes // 0 or Unlimited: none
	DefaultTime   job.Minutes
	MaxNodes      uint32 // 0: no limit
	MinNodes      uint32
	PriorityTier  uint16
	JobFactor     uint16 // PriorityJobFactor
	DefMemory     job.Memory
	MaxMemory     job.Memory
	MaxCPUsNode   uint32
	OverSubscribe string // as ParseSharing writes it; "" is NO
	AllowAccounts []string
	DenyAccounts  []string
	AllowGroups   []string
	AllowQOS      []string
	DenyQOS       []string
	QOS           string
	Hidden        bool
	RootOnly      bool
	ReqResv       bool
	DisableRoot   bool
	LLN           bool
	PreemptMode   string
	GraceTime     uint32 // seconds
	Fence         Fence
	Alternate     string
	Billing       []TRESWeight // TRESBillingWeights; none: CPUs are billed
	Topology      string       // name of the Topology, "" for a flat network
}

// PartitionState says what a partition does with new and waiting jobs
// (scontrol(1), State=).
type PartitionState uint8

// The states of a partition.
const (
	PartitionUp       PartitionState = iota
	PartitionDown                    // queues, starts nothing
	PartitionDrain                   // refuses, starts what waits
	PartitionInactive                // refuses, starts nothing
)

// Fence says when a job may be started again after its node fell silent.
type Fence uint8

// The kinds of fence; see invariant 2 of the design.
const (
	FenceTimeout Fence = iota
	FenceProof
	FenceLease
)

// Reservation keeps nodes for somebody for some time.
type Reservation struct {
	Name       string
	Start, End job.Time
	Nodes      []job.NodeID
	NodeList   string
	Users      []string
	Accounts   []string
	Groups     []string // of the users who may use it
	QOS        []string
	Partition  string
	Flags      []string
	Features   string
	CoreCount  uint32
	Cores      []uint32       // of each of Nodes; none: it has whole nodes
	Gres       []ReservedGres // only with Cores: else it has all devices of its nodes
	Licenses   []job.License
	CreatedBy  string
	Comment    string
	Since      job.Time // when it was made or last changed
	Every      job.Time // distance of its occurrences in ms; 0: once, or not always the same
	Float      job.Time // ms from any moment to its start, which never comes (TIME_FLOAT); 0: it starts at Start
	// MaxStartDelay is for how many seconds jobs that borrow its nodes may keep its own waiting; 0: it lends none.
	MaxStartDelay uint32
	// Shift is by how many ms the clock is past the usual time of day at Start, since daylight saving skips that.
	Shift job.Time
}

// License is a kind of licence that the cluster counts.
type License struct {
	Name  string
	Total uint32
}
