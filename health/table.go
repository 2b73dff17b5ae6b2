package health

import (
	"slices"
	"time"
)

// Basis is the kind of evidence behind a finding. It decides whether running jobs must leave.
type Basis uint8

// Kinds of evidence.
const (
	// Heuristic means that the finding rests on a threshold, on the device's past or on a site's program. It
	// never moves a running job.
	Heuristic Basis = iota
	// Timeout means that something did not answer in time. It may be merely busy, so that never moves a
	// running job either.
	Timeout
	// Expected means that a device is not ready yet, as is normal after a boot or a reset. That is no fault: jobs
	// that need the device wait for it. The probe reports another finding if it takes too long.
	Expected
	// Transient means that the hardware reports a state that often passes. Jobs leave once it has lasted for
	// Config.GraceSeconds.
	Transient
	// Certain means that the hardware or its driver has reported an error. Jobs leave at once.
	Certain
)

// ProgramRole says whether a job's program can bring about an error that looks like a fault of its device.
type ProgramRole uint8

// Roles of a program.
const (
	Uninvolved ProgramRole = iota
	MayDisable             // it can, and the device then needs a reset
	MayImitate             // it can, and the device is then unharmed
)

// How long after a fault a program may still crash from it.
const (
	// afterIO covers a program that gets an error from a system call, and takes a while to exit.
	afterIO = 2 * time.Minute
	// afterCollective covers ranks that wait for a peer. PyTorch gives NCCL's collectives ten minutes.
	afterCollective = 12 * time.Minute
)

// Response is one row of the default policy. It answers three questions about the findings that it matches:
// whether new jobs may start (Action), whether running jobs must leave (Action and Basis), and whether the
// finding can have crashed a job (Lookback).
type Response struct {
	Check    Check
	Codes    []uint32 // nil matches every code
	Severity Severity // 0 matches every severity
	Action   Action
	Basis    Basis
	// Lookback is how long after its end the fault explains a crash. It is 0 if the fault never does.
	Lookback time.Duration
	Program  ProgramRole
	Text     string // for docs/reference/health-checks.md
}

// Codes of the polled checks that have several findings. Sites' rules refer to them.
const (
	CodeSingleFlap    = 1 // link-flap
	CodeRepeatedFlaps = 2

	CodeCorrected   = 1 // edac, pcie-errors and ecc
	CodeUncorrected = 2
	CodePCIeReplays = 3

	CodeManyCorrected = 4 // ecc
	CodeSRAMThreshold = 5

	CodePCIeGeneration = 2 // pcie-degraded

	CodeFabricDiscovery  = 1 // nvlink-fabric
	CodeFabricNotJoined  = 2
	CodeFabricJoining    = 3
	CodeFabricUnhealthy  = 4
	CodeFabricSlow       = 5
	CodeFabricRecovering = 6

	CodeDriverFails  = 1 // gpu-monitor
	CodeReconfigured = 2

	CodeUnlikePeers = 1 // ib-down, link-rate and nvlink-down of a part that has never been better

	CodeMild = 1 // the harmless form of thermal, pcie-degraded, link-errors and mount-hang
)

// Abbreviations for the table.
const (
	info        = SeverityInfo
	application = SeverityApplication
	degraded    = SeverityDegraded
	broken      = SeverityBroken
)

type codes = []uint32

// responses is the default policy. The first row that matches a finding decides.
var responses = []Response{
	{CheckXid, codes{109}, broken, ActionFail, Certain, afterCollective, MayImitate, "A context switch timed out."},
	{CheckXid, codes{119, 120}, broken, ActionFail, Certain, afterCollective, MayDisable, "The GPU's system processor (GSP) failed."},
	{CheckXid, nil, broken, ActionFail, Certain, afterCollective, 0, "NVIDIA's catalog calls for a reset or a reboot, as for Xid 48 and 79."},
	{CheckXid, nil, degraded, ActionRepair, Certain, afterCollective, 0, "The catalog calls for an inspection, or the driver for a drain."},
	{CheckXid, codes{11, 13, 25, 31, 69, 109}, application, ActionRecord, Certain, 0, 0, "An error of the program, such as a bad pointer."},
	{CheckXid, nil, application, ActionRecord, Certain, afterCollective, 0, "The driver ended the program, but the GPU works, as after Xid 94."},
	{CheckXid, codes{63, 74, 144, 145, 146, 147, 148, 149, 150}, info, ActionRecord, Certain, afterCollective, 0, "A memory or NVLink error that is not fatal."},
	{CheckXid, nil, info, ActionRecord, Certain, 0, 0, "The catalog calls for no action, as for Xid 43, or the error is of the display engine."},
	{CheckSXid, nil, broken, ActionFail, Certain, afterCollective, 0, "A fatal NVSwitch error. It affects all jobs with GPUs."},
	{CheckSXid, nil, info, ActionRecord, Certain, afterCollective, 0, "Another NVSwitch error."},
	{CheckAMDGPU, codes{1, 3}, broken, ActionFail, Certain, afterCollective, 0, "An uncorrectable error, or a failed reset."},
	{CheckAMDGPU, codes{2}, application, ActionRecord, Certain, afterCollective, 0, "The driver is resetting the GPU."},
	{CheckAMDGPU, codes{4}, application, ActionRecord, Certain, 0, 0, "A page fault of the program."},
	{CheckGPUError, nil, broken, ActionFail, Certain, afterCollective, 0, "A fatal error from another vendor's GPU monitor."},
	{CheckGPUError, nil, degraded, ActionRepair, Certain, afterCollective, 0, "A lesser fault from such a monitor."},
	{CheckGPUError, nil, 0, ActionRecord, Certain, 0, 0, "Any other event from such a monitor."},

	{CheckGPULost, nil, broken, ActionFail, Certain, afterCollective, 0, "The GPU has left the PCI bus, the driver reports it as lost, or the monitor does not list it."},
	{CheckGPUHang, nil, degraded, ActionRepair, Timeout, afterCollective, 0, "A query of the GPU has blocked for 30 seconds, or the GPU does not respond on the PCI bus."},
	{CheckGPUMonitor, codes{CodeDriverFails}, degraded, ActionDrain, Heuristic, afterIO, 0, "A new process cannot initialize NVML or CUDA, as after an upgrade of the driver's packages."},
	{CheckGPUMonitor, codes{CodeReconfigured}, degraded, ActionDrain, Heuristic, afterIO, 0, "The GPU is in MIG mode without instances, lacks its device file, or was partitioned while jobs held GPUs."},
	{CheckGPUMonitor, nil, degraded, ActionDrain, Timeout, 0, 0, "The GPU monitor fails, hangs or prints invalid output."},
	{CheckUnmonitored, nil, info, ActionRecord, Timeout, 0, 0, "No monitor covers a GPU, or the vendor's tool is missing, hangs or prints an unknown format."},
	{CheckGPURecovery, nil, degraded, ActionRepair, Certain, afterCollective, 0, "The driver asks for a reset or a reboot."},
	{CheckGPURecovery, codes{CodeMild}, info, ActionRecord, Certain, afterCollective, 0, "The driver could not initialize a GPU. If that lasts, `gpu-lost` follows."},
	{CheckECC, codes{CodeCorrected}, info, ActionRecord, Transient, 0, 0, "Corrected errors of the GPU's memory are rising."},
	{CheckECC, codes{CodeManyCorrected}, degraded, ActionRepair, Heuristic, 0, 0, "A million corrected errors since the GPU's last reset."},
	{CheckECC, codes{CodeSRAMThreshold}, degraded, ActionDrain, Heuristic, 0, 0, "The GPU's lifetime SRAM errors exceed the vendor's threshold for a replacement."},
	{CheckECC, nil, broken, ActionFail, Certain, afterCollective, 0, "An uncorrectable memory error since the GPU's last reset."},
	{CheckECC, nil, degraded, ActionRepair, Certain, afterCollective, 0, "The same, but contained: the row is being remapped."},
	{CheckRowRemap, nil, broken, ActionFail, Certain, afterCollective, 0, "A row remapping has failed, or the memory cannot be repaired."},
	{CheckRowRemap, nil, degraded, ActionRepair, Certain, afterCollective, 0, "A row remapping or a page's retirement awaits a reset."},
	{CheckThermal, nil, degraded, ActionDrain, Transient, 0, 0, "The hardware throttles a hot GPU, or it has reached its slowdown temperature."},
	{CheckThermal, codes{CodeMild}, info, ActionRecord, Transient, 0, 0, "The driver lowers the clock to hold the temperature."},
	{CheckGPUSlowdown, nil, degraded, ActionDrain, Transient, 0, 0, "The power brake or another hardware signal throttles the GPU. The power cap does not count."},
	{CheckPCIeDegraded, codes{CodePCIeGeneration}, degraded, ActionRepair, Heuristic, 0, 0, "A busy GPU's link runs at a lower generation than it has before or than its peers do, or has fallen back to 1 or 2."},
	{CheckPCIeDegraded, codes{CodePCIeGeneration}, info, ActionRecord, Heuristic, 0, 0, "It runs below what the GPU and its slot support, but always has, like its peers; or the GPU drives a screen."},
	{CheckPCIeDegraded, nil, degraded, ActionRepair, Heuristic, 0, 0, "A busy GPU has fewer lanes than it has had before, than most identical GPUs, or than `min_pcie_width`."},
	{CheckPCIeDegraded, codes{CodeMild}, info, ActionRecord, Heuristic, 0, 0, "The link is narrow while the GPU is idle or drives a screen, or has always had less than half its lanes."},
	{CheckNVLinkDown, codes{CodeUnlikePeers}, degraded, ActionRepair, Heuristic, 0, 0, "A GPU has always had fewer working links than identical GPUs."},
	{CheckNVLinkDown, codes{CodeUnlikePeers}, info, ActionRecord, Heuristic, 0, 0, "The same, but it may be a PCIe card without a bridge."},
	{CheckNVLinkDown, nil, broken, ActionRepair, Transient, afterCollective, 0, "An NVLink or XGMI link that has been up is down. Links of and to GPUs in MIG mode are skipped."},
	{CheckNVLinkFabric, codes{CodeFabricDiscovery}, degraded, ActionRepair, Certain, afterCollective, 0, "NVLink discovery failed."},
	{CheckNVLinkFabric, codes{CodeFabricNotJoined}, degraded, ActionRepair, Transient, afterCollective, 0, "A GPU failed to join its fabric, has not joined it for five minutes, or joined before the fabric manager was restarted."},
	{CheckNVLinkFabric, codes{CodeFabricJoining}, info, ActionDrain, Expected, afterCollective, 0, "A GPU is still joining its fabric. Jobs without GPUs are not affected."},
	{CheckNVLinkFabric, codes{CodeFabricUnhealthy}, degraded, ActionRepair, Transient, afterCollective, 0, "The fabric has an unhealthy route or an incorrect configuration, or the driver calls it unhealthy."},
	{CheckNVLinkFabric, codes{CodeFabricSlow}, degraded, ActionDrain, Transient, 0, 0, "The fabric's bandwidth is degraded."},
	{CheckNVLinkFabric, codes{CodeFabricRecovering}, degraded, ActionDrain, Timeout, afterCollective, 0, "The fabric is recovering a route or from an access timeout, or the node's fabric manager is not running."},
	{CheckLeftover, nil, degraded, ActionDrain, Heuristic, 0, 0, "Processes outside any job have used much of a GPU's memory for 10 seconds."},
	{CheckOpenLogins, nil, info, ActionRecord, Heuristic, 0, 0, "The node cannot enforce `gres.close_to_logins`."},

	{CheckIBDown, codes{CodeUnlikePeers}, degraded, ActionDrain, Heuristic, 0, 0, "A port has never been up, unlike the other rails of the fabric."},
	{CheckIBDown, codes{CodeUnlikePeers}, info, ActionRecord, Heuristic, 0, 0, "A port has never been up, unlike most identical ports. It may have no cable on purpose."},
	{CheckIBDown, nil, 0, ActionDrain, Transient, afterCollective, 0, "A port is down or has disappeared: `degraded` at first, `broken` after 30 seconds."},
	{CheckLinkFlap, codes{CodeSingleFlap}, info, ActionRecord, Heuristic, afterCollective, 0, "A port was down too briefly for `ib-down`."},
	{CheckLinkFlap, codes{CodeRepeatedFlaps}, degraded, ActionDrain, Heuristic, afterCollective, 0, "That happened three times in ten minutes."},
	{CheckLinkRate, codes{CodeUnlikePeers}, degraded, ActionDrain, Heuristic, 0, 0, "A port has always been slower than the other rails of the fabric."},
	{CheckLinkRate, codes{CodeUnlikePeers}, info, ActionRecord, Heuristic, 0, 0, "A port has always been slower than most identical ports. It may be on another network."},
	{CheckLinkRate, nil, degraded, ActionDrain, Heuristic, afterCollective, 0, "A port is slower than it has been."},
	{CheckLinkErrors, nil, degraded, ActionRepair, Heuristic, afterCollective, 0, "The errors of a port, or of a GPU's NVLinks, are rising."},
	{CheckLinkErrors, codes{CodeMild}, info, ActionRecord, Heuristic, afterCollective, 0, "A single burst of such errors, or a port's counter is full and shows no more of them."},
	{CheckNIC, codes{1}, broken, ActionRepair, Certain, afterCollective, 0, "mlx5: a fatal error."},
	{CheckNIC, codes{2}, degraded, ActionDrain, Timeout, afterCollective, 0, "mlx5: a firmware command timed out."},
	{CheckNIC, codes{3}, degraded, ActionDrain, Heuristic, afterCollective, 0, "mlx5: a transceiver is too hot."},
	{CheckNIC, codes{4, 6}, info, ActionRecord, Transient, afterCollective, 0, "A cable was unplugged, or a queue timed out."},
	{CheckNIC, codes{5}, info, ActionRecord, Heuristic, 0, 0, "mlx5: the slot has too little power."},

	{CheckPCIeErrors, codes{CodeCorrected}, info, ActionRecord, Transient, 0, 0, "A device's corrected errors (AER) are rising."},
	{CheckPCIeErrors, codes{CodeUncorrected}, degraded, ActionRepair, Certain, afterCollective, 0, "A device had a fatal error."},
	{CheckPCIeErrors, codes{CodePCIeReplays}, degraded, ActionRepair, Heuristic, 0, 0, "A GPU's replays are rising."},
	{CheckEDAC, codes{CodeCorrected}, info, ActionRecord, Transient, 0, 0, "Corrected errors of the host's memory are rising."},
	{CheckEDAC, codes{CodeUncorrected}, degraded, ActionRepair, Certain, afterCollective, 0, "The host's memory has had an uncorrectable error since boot."},
	{CheckMachineCheck, codes{CodeMild}, info, ActionRecord, Certain, afterCollective, 0, "The firmware reports an error from which the kernel can recover."},
	{CheckMachineCheck, codes{CodeUncorrected}, degraded, ActionRepair, Certain, afterCollective, 0, "A processor had an uncorrected error, or the firmware reports a fatal one."},

	{CheckMountHang, codes{CodeMild}, info, ActionRecord, Timeout, afterIO, 0, "A file system took more than a third of `mount_timeout` to answer."},
	{CheckMountHang, nil, 0, ActionDrain, Timeout, afterIO, 0, "A file system does not answer within `mount_timeout`, is unreachable, or is listed in `mounts` and missing."},
	{CheckNFS, nil, info, ActionRecord, Timeout, afterIO, 0, "The kernel reports that an NFS server did not respond."},
	{CheckDisk, codes{1}, degraded, ActionDrain, Certain, afterIO, 0, "A member of a RAID array failed."},
	{CheckDisk, codes{2, 5, 6}, degraded, ActionDrain, Certain, afterIO, 0, "No path to an NVMe device, a lost write, or a medium error."},
	{CheckDisk, codes{3}, degraded, ActionRepair, Certain, afterIO, 0, "An NVMe controller failed."},
	{CheckDisk, codes{4, 7}, info, ActionRecord, Transient, afterIO, 0, "An NVMe controller is being reset, another I/O error, or any error of a disk that the node does not depend on."},
	{CheckReadOnly, nil, degraded, ActionDrain, Certain, afterIO, 0, "ext4, XFS or Btrfs stopped writing after an error."},
	// A job that has filled one disk would fill another with each retry.
	{CheckDiskSpace, nil, degraded, ActionDrain, Heuristic, 0, 0, "A local file system or the scratch disk has less than 5% free, and less than `min_free_space` or 1,000 inodes."},
	{CheckContainer, nil, degraded, ActionDrain, Heuristic, afterIO, 0, "A test container does not start. Only jobs that use containers are affected."},

	{CheckHungTask, nil, info, ActionRecord, Timeout, 0, 0, "A process was blocked in the kernel."},
	{CheckSoftLockup, nil, info, ActionRecord, Timeout, afterIO, 0, "A CPU was stuck in the kernel."},
	{CheckClockOffset, nil, info, ActionRecord, Heuristic, 0, 0, "The node's clock differs from the leader's by more than `max_clock_offset`."},
	{CheckProbeHang, nil, degraded, ActionDrain, Timeout, 0, 0, "A probe has given no result for more than 10 seconds."},
	{CheckPreflight, nil, degraded, ActionDrain, Heuristic, 0, 0, "The site's preflight program fails."},
	{CheckRisk, nil, degraded, ActionDrain, Certain, 0, 0, "A fault has brought the node's fault score to `move_score`, if that is set."},
	{CheckVersion, nil, degraded, ActionDrain, Heuristic, 0, 0, "The kernel, a driver or a firmware does not have a version that the site requires."},
	{CheckTest, nil, degraded, ActionDrain, Heuristic, 0, 0, "A site-defined test failed."},
}

// Responses returns the rows of the default policy, in the order in which they are matched.
func Responses() []Response { return slices.Clone(responses) }

// Checks returns the names of all checks, in alphabetical order.
func Checks() []Check {
	var checks []Check
	for i := range responses {
		checks = append(checks, responses[i].Check)
	}
	slices.Sort(checks)
	return slices.Compact(checks)
}

// Response returns the row of the default policy for f. A finding without a row at most keeps new jobs away.
func (f *Finding) Response() Response {
	for i := range responses {
		r := &responses[i]
		if r.Check == f.Check && f.matches(r.Codes, r.Severity) {
			return *r
		}
	}
	if f.Severity < SeverityDegraded {
		return Response{Action: ActionRecord}
	}
	return Response{Action: ActionDrain}
}
