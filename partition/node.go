package partition

import (
	"cmp"

	"muster/gres"
	"muster/health"
	"muster/internal/version"
	"muster/job"
)

// Node is a compute node: its configuration, the values it reported, and its administrative state.
// A Node is immutable once it is stored in the state.
type Node struct {
	ID       job.NodeID     `wire:"1"`
	Name     string         `wire:"2"`
	Declared Hardware       `wire:"3"` // see Define; zero while it is unknown
	Reported Hardware       `wire:"4"` // reported by noded; zero until the node registers
	GRES     gres.Inventory `wire:"5"`
	Features []string       `wire:"6"` // available features
	Active   []string       `wire:"7"` // active features; nil means the same as Features
	Weight   uint32         `wire:"8"`
	Comment  string         `wire:"9"`
	Extra    string         `wire:"10"`
	State    NodeState      `wire:"11"`
	Flags    NodeFlag       `wire:"12"` // set by an administrator or the controller, with Reason
	Reason   string         `wire:"13"`
	ReasonBy string         `wire:"14"`
	ReasonAt job.Time       `wire:"15"`
	Address  []string       `wire:"16"`
	Port     uint16         `wire:"17"`
	HostName string         `wire:"18"`
	OS       string         `wire:"19"`
	Arch     string         `wire:"20"`
	Version  string         `wire:"21"` // Muster's, of the node daemon
	BootID   string         `wire:"22"`
	Journal  string         `wire:"23"` // ID of noded's on-disk journal
	BootTime job.Time       `wire:"24"`
	Started  job.Time       `wire:"25"` // start time of noded
	LastSeen job.Time       `wire:"26"` // when the node last registered or became unresponsive
	Since    job.Time       `wire:"40"` // when its current state and size took effect
	Scratch  string         `wire:"41"` // parent of per-job directories; if empty, only jobs that stage data get one
	// NoStaging keeps jobs that stage data off a node without Scratch. Otherwise they use its daemon's data directory.
	NoStaging bool   `wire:"160"`
	Reboot    Reboot `wire:"42"`
	// OldestVersion and NewestVersion are the cluster versions that its daemon and its shepherd both support. They are 0
	// until it has registered.
	OldestVersion version.Cluster `wire:"290"`
	NewestVersion version.Cluster `wire:"291"`
	// ReasonCause is the cause of Reason.
	ReasonCause ReasonCause `wire:"28"`
	// MetricsPort is the port of the node's HTTP metrics; 0 if it serves none.
	MetricsPort uint16 `wire:"30"`
	// GPUMonitor is the command line of the node's GPU monitor. It is empty to choose one by the
	// installed driver, and "none" to run none.
	GPUMonitor []string `wire:"31"`
	// PendingRestore identifies a restore from a backup after which the node has not yet discarded
	// its attempts. It is 0 if there is none.
	PendingRestore uint64 `wire:"50"`
	// HealthCheckPending is set from the start of the node's daemon until the HealthCheckProgram has
	// run. The node gets no jobs meanwhile.
	HealthCheckPending bool `wire:"43"`
	// AwaitsReadiness qualifies NodeInvalidReg: the daemon has just started, and waits for something that is usually
	// late, such as a mount. The jobs for which the node has booted wait too. The daemon ends this after a few minutes.
	AwaitsReadiness bool `wire:"45"`
	// RunsPreflight is whether the node's daemon checks the node before each job. Simulated nodes do not.
	RunsPreflight bool `wire:"44"`
	// SnapshotProblem says why the node cannot run jobs with a job.Snapshot. It is "" if it can, or has never registered.
	SnapshotProblem string `wire:"400,since=2"`
	// UnresponsiveSince is when the node was marked as not responding. It is 0 if the node responds,
	// is absent, or was out of service or rebooting when it stopped.
	UnresponsiveSince job.Time `wire:"76"`
	// LastSilence is the latest period of UnresponsiveSince that has ended, or zero.
	LastSilence Silence `wire:"103"`
	// Absence is nil unless the daemon has announced its silence.
	Absence *Absence `wire:"77"`
	// Stop is nil unless the node is shutting down with its jobs, or has done so.
	Stop *Stop `wire:"78"`
	// LastHeartbeat is when the leader last heard from a node that is not responding, or 0 if unknown.
	LastHeartbeat job.Time `wire:"140"`
	// FencedAt is when an administrator last confirmed that nothing runs on the silent node, or 0.
	FencedAt job.Time `wire:"312,since=2"`
	// Clones lists the latest machines that were refused as this node.
	Clones []Clone `wire:"310"`
	// RollbackAt is when the node last proved that the controllers had lost changes, or 0.
	RollbackAt job.Time `wire:"311"`
	// GRESOverride is set while GRES differs from the configuration because of scontrol update.
	GRESOverride *GRESOverride `wire:"105"`
	// CPUBind, InstanceID and InstanceType are set with scontrol update and only displayed.
	CPUBind      string `wire:"106"`
	InstanceID   string `wire:"107"`
	InstanceType string `wire:"108"`
	// SparePool is the partition whose spare pool contains the node, and SpareState its state there.
	// Both are zero for a node outside the pools.
	SparePool  string     `wire:"116"`
	SpareState SpareState `wire:"117"`
	// SuspendTime overrides the suspend time of the cluster and the partitions; nil means unset.
	SuspendTime *uint32   `wire:"210"`
	Power       NodePower `wire:"211"`
	// AddressOverride is the address set with scontrol update NodeAddr. It stays first in Address.
	AddressOverride string `wire:"212"`
	// Domain is the NVLink domain that the node last reported, or "". It is kept while the fabric is down.
	Domain Domain `wire:"230"`
	// IMEXChannels is the highest IMEX channel that the node can give to a job; 0 if it has none.
	IMEXChannels uint32 `wire:"231"`
	// Dynamic is nil for a node that exists only because cluster.toml has a table for it.
	Dynamic *DynamicNode `wire:"200"`
	// Table and Report are the arguments of the last Define. Table comes from cluster.toml or scontrol create.
	Table  *NodeSpec   `wire:"201"`
	Report *NodeReport `wire:"202"`
	// Omitted is set only in the nodes of a configuration; see AsSpec.
	Omitted NodeKeys `wire:"203"`
	// Facts are those of the node's latest health report.
	Facts health.Facts `wire:"240"`
	// Health is nil if the node has never had a health condition.
	Health *health.Status `wire:"60"`
}

// GRESOverride records a node's GRES as set with scontrol update.
type GRESOverride struct {
	Spec gres.Spec      `wire:"1"`
	Full gres.Inventory `wire:"2"` // the inventory without the override
}

// FullGRES returns the node's declared or detected GRES, ignoring any override.
func (n *Node) FullGRES() *gres.Inventory {
	if n.GRESOverride != nil {
		return &n.GRESOverride.Full
	}
	return &n.GRES
}

// OverrideGRES makes spec the node's GRES; see gres.Inventory.Resize. On error n is unchanged.
func (n *Node) OverrideGRES(spec gres.Spec) error {
	full := *n.FullGRES()
	resized, err := full.Resize(spec)
	if err != nil {
		return err
	}
	n.GRES = resized
	n.GRESOverride = &GRESOverride{Spec: spec, Full: full}
	return nil
}

// OverrideAddress makes address the first of the node's addresses, in place of an earlier override. An
// empty address removes the override. It does not modify the slice in n.Address.
func (n *Node) OverrideAddress(address string) {
	if len(n.Address) > 1 && n.Address[0] == n.AddressOverride {
		n.Address = n.Address[1:]
	}
	n.AddressOverride = address
	if address != "" {
		n.Address = append([]string{address}, n.Address...)
	}
}

// Hardware describes a node's processors, memory and disk. MB means 2^20 bytes.
type Hardware struct {
	Boards         uint16 `wire:"1"`
	Sockets        uint16 `wire:"2"`
	CoresPerSocket uint16 `wire:"3"`
	ThreadsPerCore uint16 `wire:"4"`
	CPUs           uint32 `wire:"5"`
	MemoryMB       uint64 `wire:"6"`
	TmpDiskMB      uint64 `wire:"7"`
	CoreSpec       uint16 `wire:"8"` // cores reserved for the system
	MemSpecMB      uint64 `wire:"9"` // memory reserved for the system
	// RestrictedCoresPerGPU is the number of cores near each GPU that only jobs with GPUs may use.
	RestrictedCoresPerGPU uint16 `wire:"10"`
}

// MinMemoryPercent is the percentage of its expected memory that a node must have. The margin
// allows for memory that the kernel reserves, but is smaller than a failed memory module.
const MinMemoryPercent = 98

// Cores returns the total number of cores.
func (s Hardware) Cores() int { return int(s.Sockets) * int(s.CoresPerSocket) }

// CPUsPerCore returns the number of CPUs that a core counts as. It is 1 if the node declares a CPU for
// each core, however many threads the cores have.
func (s Hardware) CPUsPerCore() uint32 {
	if s.CPUs <= uint32(s.Cores()) {
		return 1
	}
	return uint32(max(s.ThreadsPerCore, 1))
}

// EffectiveCores returns the cores that are not reserved for the system.
func (s Hardware) EffectiveCores() int { return max(0, s.Cores()-int(s.CoreSpec)) }

// EffectiveCPUs returns the CPUs that are not reserved for the system.
func (s Hardware) EffectiveCPUs() uint32 {
	return s.CPUs - min(s.CPUs, uint32(s.CoreSpec)*s.CPUsPerCore())
}

// EffectiveMemoryMB returns the memory that is not reserved for the system.
func (s Hardware) EffectiveMemoryMB() uint64 { return s.MemoryMB - min(s.MemoryMB, s.MemSpecMB) }

// MemoryPerCPU returns the memory in MB that jobs can have for each of the CPUs. It is at least 1.
func (s Hardware) MemoryPerCPU() uint64 {
	return max(1, s.EffectiveMemoryMB()/uint64(max(1, s.EffectiveCPUs())))
}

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
	NodeCloud        // a new machine each time it powers up
	NodePowerDown    // powers down once idle
	NodePoweringDown // within the suspend timeout
	NodePoweredDown  // accepts jobs, which power it up
	NodePowerUp      // powers up as soon as the resume rate allows
	NodePoweringUp   // has not registered since the resume program was started; accepts jobs
	NodeUpgradeDrain // NodeDrain is set only to replace an old shepherd
	NodeRolloutDrain // since version 2; NodeDrain is set only for a rolling update
	NodeRolloutTests // since version 2; qualifies NodeRolloutDrain: the node is updated, and may run its tests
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

// Available reports whether the node is in service, so that new jobs may use it. It may have to change
// its power state first; see IsReady and IsPoweringDown.
func (n *Node) Available() bool {
	return n.State == NodeUp && n.Flags&unavailableFlags == 0 && !n.IsAbsent() && n.Stop == nil && !n.HealthCheckPending && !n.BlockedByHealth()
}

// AvailableFor reports whether a job with the given request may start on the node. Unlike other
// jobs, a health test may use a node that only failed or pending tests keep out of service, and a
// test that an operator requested may use a drained node.
func (n *Node) AvailableFor(r *job.Request) bool {
	if r.HealthTest == nil {
		return n.Available() && !n.LacksMeansFor(r)
	}
	return n.AvailableForTest(r.HealthTest.Trigger)
}

// LacksMeansFor reports whether a job with the given request needs containers or a snapshot, which the node cannot provide.
func (n *Node) LacksMeansFor(r *job.Request) bool {
	return n.RefusesContainersOf(r) || n.RefusesSnapshotOf(r)
}

// RefusesSnapshotOf reports whether a job with the given request has a snapshot, which the node cannot show.
func (n *Node) RefusesSnapshotOf(r *job.Request) bool {
	return r.Batch.Snapshot != nil && (n.SnapshotProblem != "" || n.IsOlderThan(2)) // an older daemon would run the live code
}

// RefusesContainersOf reports whether a job with the given request uses containers, which the node cannot start.
func (n *Node) RefusesContainersOf(r *job.Request) bool {
	return r.UsesContainers() && n.Health.ContainerFault() != nil
}

// AvailableForTest reports whether a health test with the given trigger may start on the node.
func (n *Node) AvailableForTest(trigger job.TestTrigger) bool {
	flags := n.Flags & unavailableFlags
	if trigger == job.TriggerRequest {
		flags &^= NodeDrain | NodeFail | NodeMaint
	}
	// An updated node stays drained during its tests, so that no other job can start between them and their verdict.
	if trigger == job.TriggerRepair && n.Flags&NodeRolloutTests != 0 {
		flags &^= NodeDrain
	}
	// Only a test that an operator requested powers up a node.
	if n.IsPoweringDown() || n.Stop != nil || n.IsOff() && trigger != job.TriggerRequest {
		return false
	}
	return n.State == NodeUp && flags == 0 && !n.IsAbsent() && !n.HealthCheckPending && !n.Health.BlocksTests() && !n.hasOnlyBlockedGPUs()
}

// Size returns the hardware that the scheduler assumes.
func (n *Node) Size() Hardware {
	s := n.Declared
	s.TmpDiskMB = cmp.Or(s.TmpDiskMB, n.Reported.TmpDiskMB)
	s.Boards = max(s.Boards, 1)
	s.ThreadsPerCore = max(s.ThreadsPerCore, 1)
	s.Sockets = max(s.Sockets, 1)
	if s.CPUs == 0 {
		s.CPUs = uint32(s.Cores()) * uint32(s.ThreadsPerCore)
	}
	if s.CoresPerSocket == 0 { // only CPUs were declared, so derive the cores
		s.CoresPerSocket = uint16(max(1, s.CPUs/uint32(s.Sockets)/uint32(s.ThreadsPerCore)))
	}
	s.ThreadsPerCore = uint16(s.CPUsPerCore())
	return s
}

// IsOlderThan reports whether the node is known not to support a cluster version yet.
func (n *Node) IsOlderThan(v version.Cluster) bool {
	return n.NewestVersion != 0 && n.NewestVersion < v
}

// HasOldShepherd reports whether the node runs this program's release, but lacks its newest cluster version because
// its jobs keep an older shepherd alive. The result depends on the build, so the state machine must not use it.
func (n *Node) HasOldShepherd() bool {
	return n.Version == version.Number && n.IsOlderThan(version.Newest) && !n.IsOff()
}
