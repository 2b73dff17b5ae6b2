package api

import (
	"muster/gres"
	"muster/internal/wire"
	"muster/job"
)

// NodeQuery selects node records. An empty list matches all nodes.
type NodeQuery struct {
	Names      []string // individual names, not hostlist expressions
	Partitions []string
	WithUsage  bool // include the GRES that jobs hold on each node
	WithFrag   bool // include GPU fragmentation
}

// Code implements wire.Message.
func (q *NodeQuery) Code(w *wire.Coder) {
	wire.Texts(w, 1, &q.Names)
	wire.Texts(w, 2, &q.Partitions)
	w.Bool(3, &q.WithUsage)
	w.Bool(4, &q.WithFrag)
}

// NodeList is one chunk of the response to a NodeQuery. The first chunk carries all partitions,
// because nodes are displayed by partition.
type NodeList struct {
	Now        job.Time
	Cluster    string
	Nodes      []NodeRecord
	Partitions []PartitionRecord
}

// Code implements wire.Message.
func (l *NodeList) Code(w *wire.Coder) {
	wire.Int(w, 1, &l.Now)
	w.String(2, &l.Cluster)
	wire.Slice(w, 3, &l.Nodes)
	wire.Slice(w, 4, &l.Partitions)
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
	NodeCompleting NodeFlag = 1 << 16
	NodePlanned    NodeFlag = 1 << 17
	NodeReserved   NodeFlag = 1 << 18
)

// NodeRecord is the read-only view of a node. Memory and disk sizes are in MB.
type NodeRecord struct {
	Name     string
	Base     NodeBase
	Flags    NodeFlag
	Shape    NodeShape
	Reported NodeShape // hardware that the node reported
	Used     Resources
	NodeLive
	HasLive     bool // Load and FreeMemory are known
	Gres        []gres.Item
	Features    []string
	Active      []string
	Partitions  []string
	Weight      uint32
	Comment     string
	Extra       string
	Reason      string
	ReasonBy    string
	ReasonUID   uint32
	ReasonAt    job.Time
	Address     string
	Port        uint16
	HostName    string
	OS, Arch    string
	Version     string
	BootTime    job.Time
	Started     job.Time
	LastSeen    job.Time
	Reservation string
	GresUsed    GresUsage
	// FreeGPU is the node's free GPU capacity, and FragGPU the part of it that the next job is
	// expected to be unable to use. Both are in thousandths of a GPU and set only with
	// NodeQuery.WithFrag.
	FreeGPU, FragGPU uint64
	// Owner is the user who has exclusive use of the node (--exclusive=user), or "".
	Owner    string
	OwnerUID uint32
}

// NodeLive is the part of a node's status that only the leader knows, because it
// is not replicated. The dispatcher fills it from heartbeats and reports, and it
// reaches NodeRecord unchanged.
type NodeLive struct {
	Load       uint32   // load average, in hundredths
	FreeMemory uint64   // MB
	LastBusy   job.Time // when a job last left the node; 0 if unknown
}

// GresUsage describes the GRES that jobs hold on a node.
type GresUsage struct {
	Counts []gres.Item // per GRES kind
	// Allocated indexes for each entry of NodeRecord.Gres (gres.Inventory.UsedDetail), or empty.
	Details []string
}

// NodeShape describes a node's hardware: CPU topology, memory and temporary disk.
type NodeShape struct {
	Boards, Sockets, CoresPerSocket, ThreadsPerCore uint16
	CPUs                                            uint32
	MemoryMB, TmpDiskMB                             uint64
	CoreSpec                                        uint16
	MemSpecMB                                       uint64
}

// Code implements wire.Message.
func (n *NodeRecord) Code(w *wire.Coder) {
	w.String(1, &n.Name)
	wire.Uint(w, 2, &n.Base)
	wire.Uint(w, 3, &n.Flags)
	wire.Struct(w, 4, &n.Shape)
	wire.Struct(w, 5, &n.Reported)
	wire.Struct(w, 6, &n.Used)
	wire.Uint(w, 7, &n.Load)
	w.Uint64(8, &n.FreeMemory)
	w.Bool(9, &n.HasLive)
	wire.Slice(w, 10, &n.Gres)
	wire.Texts(w, 11, &n.Features)
	wire.Texts(w, 12, &n.Active)
	wire.Texts(w, 13, &n.Partitions)
	wire.Uint(w, 14, &n.Weight)
	w.String(15, &n.Comment)
	w.String(16, &n.Extra)
	w.String(17, &n.Reason)
	w.String(18, &n.ReasonBy)
	wire.Uint(w, 19, &n.ReasonUID)
	wire.Int(w, 20, &n.ReasonAt)
	w.String(21, &n.Address)
	wire.Uint(w, 22, &n.Port)
	w.String(23, &n.HostName)
	w.String(24, &n.OS)
	w.String(25, &n.Arch)
	w.String(26, &n.Version)
	wire.Int(w, 27, &n.BootTime)
	wire.Int(w, 28, &n.Started)
	wire.Int(w, 29, &n.LastBusy)
	wire.Int(w, 30, &n.LastSeen)
	w.String(31, &n.Reservation)
	wire.Slice(w, 32, &n.GresUsed.Counts)
	w.Uint64(33, &n.FreeGPU)
	w.Uint64(34, &n.FragGPU)
	w.String(35, &n.Owner)
	wire.Uint(w, 36, &n.OwnerUID)
	wire.Texts(w, 37, &n.GresUsed.Details)
}

// Code implements wire.Message.
func (s *NodeShape) Code(w *wire.Coder) {
	wire.Uint(w, 1, &s.Boards)
	wire.Uint(w, 2, &s.Sockets)
	wire.Uint(w, 3, &s.CoresPerSocket)
	wire.Uint(w, 4, &s.ThreadsPerCore)
	wire.Uint(w, 5, &s.CPUs)
	w.Uint64(6, &s.MemoryMB)
	w.Uint64(7, &s.TmpDiskMB)
	wire.Uint(w, 8, &s.CoreSpec)
	w.Uint64(9, &s.MemSpecMB)
}

// PartitionQuery selects partitions by name. An empty list selects all.
type PartitionQuery struct {
	Names []string
	// Topology requests the network topologies instead of partitions.
	Topology bool
}

// Code implements wire.Message.
func (q *PartitionQuery) Code(w *wire.Coder) {
	wire.Texts(w, 1, &q.Names)
	w.Bool(2, &q.Topology)
}

// PartitionList is the response to a PartitionQuery.
type PartitionList struct {
	Cluster    string
	Partitions []PartitionRecord
	Topology   []TopologyUnit // units of all topologies
}

// Code implements wire.Message.
func (l *PartitionList) Code(w *wire.Coder) {
	w.String(1, &l.Cluster)
	wire.Slice(w, 2, &l.Partitions)
	wire.Slice(w, 3, &l.Topology)
}

// TopologyUnit is a switch, a block or a group of blocks in a network topology.
type TopologyUnit struct {
	Topology, Name string
	Block          bool
	Level          uint32 // 0 for a leaf, to which nodes attach directly
	Nodes          string // hostlist of all nodes below the unit
	Switches       string // hostlist of the direct child switches
	Size           uint32 // a block's node count, or its enforced block size
}

// Code implements wire.Message.
func (u *TopologyUnit) Code(w *wire.Coder) {
	w.String(1, &u.Topology)
	w.String(2, &u.Name)
	w.Bool(3, &u.Block)
	wire.Uint(w, 4, &u.Level)
	w.String(5, &u.Nodes)
	w.String(6, &u.Switches)
	wire.Uint(w, 7, &u.Size)
}

// PartitionRecord is the read-only view of a partition.
type PartitionRecord struct {
	Name          string
	Nodes         string // hostlist
	NodeList      string // as written in cluster.toml
	Total         Resources
	Default       bool
	State         string // UP, DOWN, DRAIN, INACTIVE
	MaxTime       job.Minutes
	DefaultTime   job.Minutes
	MaxNodes      uint32
	MinNodes      uint32
	PriorityTier  uint16
	JobFactor     uint16
	DefMemory     JobMemory
	MaxMemory     JobMemory
	MaxCPUsNode   uint32
	OverSubscribe string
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
	GraceTime     uint32
	Alternate     string
	NodeNames     []string // set only in a NodeList response
	Billing       string   // TRESBillingWeights
}

// Code implements wire.Message.
func (p *PartitionRecord) Code(w *wire.Coder) {
	w.String(1, &p.Name)
	w.String(2, &p.Nodes)
	w.String(3, &p.NodeList)
	wire.Struct(w, 4, &p.Total)
	w.Bool(5, &p.Default)
	w.String(6, &p.State)
	wire.Uint(w, 7, &p.MaxTime)
	wire.Uint(w, 8, &p.DefaultTime)
	wire.Uint(w, 9, &p.MaxNodes)
	wire.Uint(w, 10, &p.MinNodes)
	wire.Uint(w, 11, &p.PriorityTier)
	wire.Uint(w, 12, &p.JobFactor)
	wire.Struct(w, 13, &p.DefMemory)
	wire.Struct(w, 14, &p.MaxMemory)
	wire.Uint(w, 15, &p.MaxCPUsNode)
	w.String(16, &p.OverSubscribe)
	wire.Texts(w, 17, &p.AllowAccounts)
	wire.Texts(w, 18, &p.DenyAccounts)
	wire.Texts(w, 19, &p.AllowGroups)
	wire.Texts(w, 20, &p.AllowQOS)
	wire.Texts(w, 21, &p.DenyQOS)
	w.String(22, &p.QOS)
	w.Bool(23, &p.Hidden)
	w.Bool(24, &p.RootOnly)
	w.Bool(25, &p.ReqResv)
	w.Bool(26, &p.DisableRoot)
	w.Bool(27, &p.LLN)
	w.String(28, &p.PreemptMode)
	wire.Uint(w, 29, &p.GraceTime)
	w.String(30, &p.Alternate)
	wire.Texts(w, 31, &p.NodeNames)
	w.String(32, &p.Billing)
}
