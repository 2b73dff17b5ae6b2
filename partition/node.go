package partition

import (
	"cmp"

	"muster/gres"
	"muster/internal/wire"
	"muster/job"
)

// Node is a compute node: its configuration, the values it reported, and its administrative state.
// A Node is immutable once it is stored in the state.
type Node struct {
	ID       job.NodeID
	Name     string
	Declared Hardware // from cluster.toml
	Reported Hardware // reported by noded; zero until the node registers
	GRES     gres.Inventory
	Features []string // available features
	Active   []string // active features; nil means the same as Features
	Weight   uint32
	Comment  string
	Extra    string
	State    NodeState
	Flags    NodeFlag // set by an administrator or the controller, with Reason
	Reason   string
	ReasonBy string
	ReasonAt job.Time
	Address  []string
	Port     uint16
	HostName string
	OS, Arch string
	Version  string
	BootID   string
	Journal  string // ID of noded's on-disk journal
	BootTime job.Time
	Started  job.Time // start time of noded
	LastSeen job.Time // when the node last registered or became unresponsive
	LastBusy job.Time
	Since    job.Time // when its current state and size took effect
	Scratch  string   // parent of per-job directories; empty disables them
	Reboot   Reboot
}

// Reboot describes a pending `scontrol reboot`. It is meaningful while the node has
// NodeRebootRequested or NodeRebootIssued.
type Reboot struct {
	Issued  job.Time // when the reboot command was issued; 0 if not yet
	Drained bool     // the request drained the node, until the reboot completes
	Resume  bool     // resume the node afterwards, even if it was already drained
	Down    bool     // keep the node down afterwards
}

// Code implements wire.Message.
func (s *Hardware) Code(c *wire.Coder) {
	wire.Uint(c, 1, &s.Boards)
	wire.Uint(c, 2, &s.Sockets)
	wire.Uint(c, 3, &s.CoresPerSocket)
	wire.Uint(c, 4, &s.ThreadsPerCore)
	wire.Uint(c, 5, &s.CPUs)
	c.Uint64(6, &s.MemoryMB)
	c.Uint64(7, &s.TmpDiskMB)
	wire.Uint(c, 8, &s.CoreSpec)
	c.Uint64(9, &s.MemSpecMB)
}

// Hardware describes a node's processors, memory and disk. MB means 2^20 bytes.
type Hardware struct {
	Boards, Sockets, CoresPerSocket, ThreadsPerCore uint16
	CPUs                                            uint32
	MemoryMB                                        uint64
	TmpDiskMB                                       uint64
	CoreSpec                                        uint16 // cores reserved for the system
	MemSpecMB                                       uint64 // memory reserved for the system
}

// Cores returns the total number of cores.
func (s Hardware) Cores() int { return int(s.Sockets) * int(s.CoresPerSocket) }

// NodeState is the base state of a node.
type NodeState uint8

// Base states of a node. Idle, allocated and mixed are not stored; they are derived from the
// node's jobs.
const (
	NodeUnknown NodeState = iota // has never registered
	NodeUp
	NodeDown
	NodeFuture
)

// NodeFlag is a set of flags that qualify a node's base state.
type NodeFlag uint32

// Node flags. The values are persisted; never reorder them.
const (
	NodeDrain NodeFlag = 1 << iota
	NodeFail
	NodeNotResponding
	NodeMaint
	NodeRebootRequested // reboots once idle; accepts jobs until then unless also drained
	NodeInvalidReg      // registered with fewer resources than declared
	NodeConfigStale     // runs an outdated configuration
	NodeLost            // down for missed heartbeats; returns to service automatically
	NodeRebootIssued
)

// ActiveFeatures returns the features that the node currently offers.
func (n *Node) ActiveFeatures() []string {
	if n.Active != nil {
		return n.Active
	}
	return n.Features
}

// unavailableFlags are the flags that keep new jobs off a node.
const unavailableFlags = NodeDrain | NodeFail | NodeNotResponding | NodeMaint | NodeRebootIssued | NodeInvalidReg | NodeConfigStale

// Available reports whether new jobs may start on the node.
func (n *Node) Available() bool { return n.State == NodeUp && n.Flags&unavailableFlags == 0 }

// Size returns the hardware that the scheduler assumes: the values declared in cluster.toml, with
// gaps filled from the node's own report.
func (n *Node) Size() Hardware {
	s, f := n.Declared, n.Reported
	if s.CPUs == 0 && s.Sockets == 0 && s.CoresPerSocket == 0 {
		s.Boards = f.Boards
		s.Sockets = f.Sockets
		s.CoresPerSocket = f.CoresPerSocket
		s.ThreadsPerCore = f.ThreadsPerCore
		s.CPUs = f.CPUs
	}
	s.MemoryMB = cmp.Or(s.MemoryMB, f.MemoryMB)
	s.TmpDiskMB = cmp.Or(s.TmpDiskMB, f.TmpDiskMB)
	s.Boards = max(s.Boards, 1)
	s.ThreadsPerCore = max(s.ThreadsPerCore, 1)
	s.Sockets = max(s.Sockets, 1)
	if s.CPUs == 0 {
		s.CPUs = uint32(s.Cores()) * uint32(s.ThreadsPerCore)
	}
	if s.CoresPerSocket == 0 { // only CPUs were declared, so derive the cores
		s.CoresPerSocket = uint16(max(1, s.CPUs/uint32(s.Sockets)/uint32(s.ThreadsPerCore)))
	}
	if s.CPUs <= uint32(s.Cores()) {
		s.ThreadsPerCore = 1 // each CPU of this node is a whole core
	}
	return s
}
