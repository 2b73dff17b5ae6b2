package health

import (
	"cmp"
	"slices"
	"strings"

	"muster/job"
)

// Check names the kind of fault that a finding reports. The names appear in cluster.toml, in metric labels
// and in the ledger, and must not change.
type Check string

// Checks of GPUs and other accelerators.
const (
	CheckXid          Check = "xid"           // NVIDIA driver error; ErrorCode is the Xid
	CheckSXid         Check = "sxid"          // NVSwitch error; ErrorCode is the SXid
	CheckGPULost      Check = "gpu-lost"      // the GPU is off the bus
	CheckGPUHang      Check = "gpu-hang"      // queries of the GPU block
	CheckGPUMonitor   Check = "gpu-monitor"   // the GPU monitor program fails, hangs or prints invalid output
	CheckUnmonitored  Check = "unmonitored"   // there are no readings of some GPUs; Device lists them
	CheckECC          Check = "ecc"           // errors of the GPU's memory
	CheckRowRemap     Check = "row-remap"     // a memory row remapping is pending or has failed
	CheckThermal      Check = "thermal"       // the GPU is slowed down because it is too hot
	CheckPCIeDegraded Check = "pcie-degraded" // the PCIe link is narrower or slower than it should be
	CheckNVLinkDown   Check = "nvlink-down"   // an NVLink that was up is down
	CheckNVLinkFabric Check = "nvlink-fabric" // the GPU has not joined its NVLink fabric, or the fabric has a fault
	CheckGPUSlowdown  Check = "gpu-slowdown"  // the hardware reduces the clocks, as for a power brake
	CheckGPURecovery  Check = "gpu-recovery"  // the driver asks for a reset or a reboot
	CheckAMDGPU       Check = "amdgpu"        // error of the amdgpu driver
	CheckGPUError     Check = "gpu-error"     // error from another vendor's monitor; ErrorCode is the vendor's
)

// Checks of the network, storage and operating system.
const (
	CheckIBDown      Check = "ib-down"      // an InfiniBand or RoCE port that was active is down
	CheckMountHang   Check = "mount-hang"   // a mounted file system does not respond
	CheckDiskSpace   Check = "disk-space"   // a local file system is nearly full
	CheckClockOffset Check = "clock-offset" // the node's clock differs from the leader's
	CheckLeftover    Check = "leftover"     // a GPU is used outside Muster; Evidence names the processes
	CheckOpenLogins  Check = "open-logins"  // the GPUs should be closed to login sessions, and are not
	CheckContainer   Check = "container"    // containers cannot start; only jobs that use them are affected
	CheckProbeHang   Check = "probe-hang"   // a probe missed its deadline; Device names the probe
)

// Checks of error counters and of the kernel's log.
const (
	CheckLinkRate     Check = "link-rate"     // a port is slower than it was
	CheckLinkFlap     Check = "link-flap"     // a port went down and came back
	CheckLinkErrors   Check = "link-errors"   // the error counter of a port or a GPU's NVLinks is rising
	CheckPCIeErrors   Check = "pcie-errors"   // PCIe replays or errors (AER)
	CheckEDAC         Check = "edac"          // errors of the host's memory
	CheckMachineCheck Check = "machine-check" // the processor or the firmware reports a hardware error
	CheckNIC          Check = "nic"           // error of a network driver
	CheckDisk         Check = "disk"          // error of a disk or RAID array
	CheckReadOnly     Check = "read-only"     // the kernel stopped writing to a file system after an error
	CheckNFS          Check = "nfs"           // an NFS server did not respond
	CheckHungTask     Check = "hung-task"     // a process was blocked in the kernel for minutes
	CheckSoftLockup   Check = "soft-lockup"   // a CPU was stuck in the kernel
)

// Checks that do not come from a node's periodic probes.
const (
	CheckPreflight Check = "preflight" // the check before a job's launch failed
	CheckRisk      Check = "risk"      // the fault score has reached Config.MoveScore
	CheckVersion   Check = "version"   // a version differs from the required ones; Device is the FactName
	CheckTest      Check = "test"      // a site-defined test failed; Device names the test
)

// Severity is the probe's classification of a finding. It selects the default action.
type Severity uint8

// Severities in ascending order. The values are persisted.
const (
	SeverityInfo        Severity = iota + 1 // harmless, such as Xid 63
	SeverityApplication                     // caused by the job's program, such as Xid 31
	SeverityDegraded                        // the hardware works, but slowly or at risk
	SeverityBroken                          // the hardware cannot be used
)

// Severities returns all severities in ascending order.
func Severities() []Severity {
	return []Severity{SeverityInfo, SeverityApplication, SeverityDegraded, SeverityBroken}
}

// Finding is one problem that a probe observed on a node.
type Finding struct {
	Check     Check  `wire:"1"`
	ErrorCode uint32 `wire:"2"` // such as the Xid; 0 if the check has none
	// Device names the affected part, such as "gpu3", "mlx5_0/1" or "/scratch". It is empty if the
	// finding concerns the whole node.
	Device string `wire:"3"`
	// GRES and Indexes identify the allocatable devices that the part provides: one for a whole
	// GPU, several for its MIG slices. Without Indexes, the finding concerns the whole node, and affects
	// the jobs that hold any device of GRES or, if that is empty too, all jobs.
	GRES     string   `wire:"4"`
	Indexes  []uint32 `wire:"5"`
	Severity Severity `wire:"6"`
	Summary  string   `wire:"7"` // short description, such as "Xid 79: GPU has fallen off the bus"
	Evidence string   `wire:"8"` // the kernel message or readings that the probe saw
	// NeedsReboot means that resetting the device cannot repair the fault.
	NeedsReboot bool `wire:"9"`
	// Serial identifies a GPU to its vendor: its serial number or, if the monitor reports none, its UUID.
	Serial string `wire:"10,since=2" json:",omitzero"`
}

// Key identifies a finding on its node. Repeated findings with the same key are one condition.
type Key struct {
	Check     Check
	ErrorCode uint32
	Device    string
}

// Key returns the identity of f.
func (f *Finding) Key() Key { return Key{Check: f.Check, ErrorCode: f.ErrorCode, Device: f.Device} }

// String describes the finding in one line, such as "gpu3: Xid 79: GPU has fallen off the bus".
func (f *Finding) String() string {
	summary := cmp.Or(f.Summary, string(f.Check))
	if f.Device == "" || strings.HasPrefix(summary, f.Device) {
		return summary
	}
	return f.Device + ": " + summary
}

// ConcernsAllGPUs reports whether f is a fault of the node's GPUs that cannot be pinned on one of them.
func (f *Finding) ConcernsAllGPUs() bool {
	return len(f.Indexes) == 0 && slices.Contains([]Check{CheckXid, CheckSXid, CheckAMDGPU, CheckNVLinkFabric, CheckGPURecovery}, f.Check)
}

// SameEffect reports whether two findings with the same key call for the same response. That includes whom to ask
// for a GPU that is used outside Muster.
func (f *Finding) SameEffect(other *Finding) bool {
	if f.Check == CheckLeftover && f.Evidence != other.Evidence {
		return false
	}
	sameDevices := f.GRES == other.GRES && slices.Equal(f.Indexes, other.Indexes)
	return sameDevices && f.Severity == other.Severity && f.NeedsReboot == other.NeedsReboot
}

// Event is a finding that is observed once, such as a kernel message, or a notification that a
// device was reset. It is unrelated to the event stream of package event.
type Event struct {
	Seq     uint64   `wire:"1"` // increases with each event of the report's Stream
	Finding Finding  `wire:"2"`
	First   job.Time `wire:"3"` // first and last occurrence, on the leader's clock
	Last    job.Time `wire:"4"`
	Count   uint32   `wire:"5"` // occurrences that the node merged into this event
	// Reset means that Finding.Device was reset successfully, which clears its latched
	// conditions. The other fields of Finding, except Evidence, are unused.
	Reset  bool   `wire:"6"`
	BootID string `wire:"7"` // boot of the node during which the event occurred
}

// Report is a node's complete health status. The node sends it with every hello and after every
// change, and repeats it until the leader acknowledges Seq.
type Report struct {
	// Stream identifies the node's health file, and changes only if that file is lost.
	Stream string `wire:"1"`
	// Seq increases whenever the content changes, also across restarts of the daemon. A report
	// with a lower number than one already applied is obsolete.
	Seq uint64 `wire:"2"`
	// Active lists every fault that polling currently finds. A polled condition that is missing
	// from it has cleared.
	Active []Finding `wire:"3"`
	// Events lists the events that the leader has not acknowledged, in ascending order.
	Events []Event `wire:"4"`
	Facts  Facts   `wire:"240"`
}

// Bounds on a Report. Nodes stay within them, and the leader enforces them.
const (
	MaxFindings = 64  // entries in each of Active and Events
	MaxText     = 512 // bytes in each string
)
