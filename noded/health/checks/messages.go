package checks

import (
	"regexp"
	"strconv"
	"strings"

	"muster/health"
	"muster/noded/health/checks/xid"
)

// Users control parts of some kernel messages. A segfault report begins with a process name of up
// to 15 characters, followed by "[PID]", and ends with a file name. Every pattern here is therefore
// anchored at the start, and matches only text that the kernel chooses up to the words that decide
// the finding. None may contain ".*" before those words.

// Parts of the patterns.
const (
	busPart      = `(?P<bus>[0-9a-f]{4,8}:[0-9a-f]{2}:[0-9a-f]{2})(?:\.[0-7])?`
	namePart     = `[\w.:/!-]+` // of a device, an interface or a host
	devicePart   = `(?P<device>` + namePart + `)`
	amdgpuPrefix = `amdgpu ` + busPart + `: (?:amdgpu: |\[drm\] )*`
	// mlx5Prefix allows the optional device, interface and source location of the driver's messages.
	mlx5Prefix = `(?:mlx5_core(?: ` + busPart + `(?: ` + namePart + `)?)?: |mlx5_\w+:\d+:\(pid \d+\): )` +
		`(?:\w+:\d+:(?:\(pid \d+\):)? |INFO: )?`
)

var (
	xidPattern  = regexp.MustCompile(`^NVRM: Xid \((?:PCI:)?` + busPart + `(?: GPU-I:\d+)?(?: GPU-CI:\d+)?\): (\d{1,9}),? ?(.*)`)
	sxidPattern = regexp.MustCompile(`^nvidia-(nvswitch\d+): SXid \(PCI:[0-9a-f:.]+\): (\d{1,9}),? ?(.*)`)
	// The driver has three wordings for a GPU that has fallen off the bus, besides Xid 79.
	offBusPattern = regexp.MustCompile(`^NVRM: (?:GPU (?:at )?|The NVIDIA GPU )` + busPart +
		`(?:: GPU has| has|\\x0aNVRM: \(PCI ID: [0-9a-f:]+\) installed in this system has\\x0aNVRM:) fallen off the bus`)
	amdResetPattern = regexp.MustCompile(`^` + amdgpuPrefix + `GPU reset(?:\(\d+\))? succeeded`)
	// Errors of disk images and optical media are not faults of the node, and users can cause them. For other disks, see diskMap.
	removablePattern = regexp.MustCompile(`^(?:loop|nbd|sr|fd|ram|zram|ublkb)\d`)
)

// messageRule turns the kernel messages that match a pattern into a finding. The pattern's group
// "device", or else "bus", names the device.
type messageRule struct {
	check    health.Check
	code     uint32 // distinguishes the rules of one check in the site's policy; must not change
	severity health.Severity
	reboot   bool
	summary  string
	pattern  *regexp.Regexp
}

func anchored(pattern string) *regexp.Regexp { return regexp.MustCompile(`^(?:` + pattern + `)`) }

// Abbreviations for the table.
const (
	info        = health.SeverityInfo
	application = health.SeverityApplication
	degraded    = health.SeverityDegraded
	broken      = health.SeverityBroken
)

var messageRules = []messageRule{
	{health.CheckNVLinkFabric, health.CodeFabricDiscovery, degraded, true, "NVLink discovery failed",
		anchored(`NVRM: (?:GPU\d+ )?knvlink\w+: (?:Getting peer\d+'s postRxDetLinkMask failed|Failed to update Rx Detect Link mask)`)},
	// After these, no program can start CUDA on any GPU, although the GPUs still answer queries.
	{health.CheckGPURecovery, 0, degraded, true, "fatal error of the NVIDIA driver; it needs a reboot",
		anchored(`NVRM: (?:GPU\d+ )?(?:nvGpuOpsReportFatalError: )?uvm encountered global fatal error`)},
	{health.CheckGPURecovery, 0, degraded, true, "fatal error of the NVIDIA driver; it needs a reboot",
		anchored(`nvidia-uvm: (?:ERROR: )?(?:[\w./-]+:\d+ \w+\[pid:\d+\] )?Encountered a global fatal error`)},
	{health.CheckGPURecovery, health.CodeMild, info, false, "the driver failed to initialize the GPU",
		anchored(`NVRM: GPU ` + busPart + `: RmInitAdapter failed`)},

	// "MCE: Killing ..." is missing because a user can cause it by poisoning a page with userfaultfd(2). For the
	// records of the firmware, see firmwareRecords.
	{health.CheckEDAC, health.CodeUncorrected, degraded, true, uncorrectableMemory,
		anchored(`mce: Uncorrected hardware memory error in user-access|Memory failure: 0x[0-9a-f]+: recovery action for `)},
	// Without "Exception", the record is of a corrected error or of the previous boot, as is AMD's "System Fatal error".
	{health.CheckMachineCheck, health.CodeUncorrected, degraded, true, uncorrectedProcessor,
		anchored(`mce: \[Hardware Error\]: CPU \d+: Machine Check Exception: |\[Hardware Error\]: Uncorrected, software `)},

	{health.CheckAMDGPU, 1, broken, false, "uncorrectable GPU error",
		anchored(amdgpuPrefix + `(?:\{\d+\})?uncorrectable hardware error`)},
	// The driver logs this in place of a failed reset.
	{health.CheckAMDGPU, 3, broken, true, "the GPU has too many bad memory pages, and must be replaced",
		anchored(amdgpuPrefix + `This GPU is in BAD status`)},
	{health.CheckAMDGPU, 2, application, false, "the driver is resetting the GPU", anchored(amdgpuPrefix + `GPU reset begin`)},
	{health.CheckAMDGPU, 3, broken, true, "the driver failed to reset the GPU",
		anchored(amdgpuPrefix + `(?:GPU reset\(\d+\) failed|ASIC reset failed|GPU Recovery Failed)`)},
	{health.CheckAMDGPU, 4, application, false, "GPU memory page fault",
		anchored(amdgpuPrefix + `\[\w+\] (?:(?:no-)?retry )?page fault`)},

	{health.CheckNIC, 1, broken, true, "fatal NIC error",
		anchored(mlx5Prefix + `(?:device's health compromised|synd 0x[0-9a-f]+: unrecoverable hardware error)`)},
	{health.CheckNIC, 2, degraded, false, "NIC firmware command timed out",
		anchored(mlx5Prefix + `\w+\(0x[0-9a-f]+\) timeout\. Will cause a leak`)},
	{health.CheckNIC, 3, degraded, false, "NIC transceiver is too hot",
		anchored(mlx5Prefix + `Port module event\[error\]: module \d+, Cable error, High Temperature`)},
	{health.CheckNIC, 4, info, false, "NIC cable unplugged", anchored(mlx5Prefix + `Port module event: module \d+, Cable unplugged`)},
	{health.CheckNIC, 5, info, false, "NIC reports insufficient slot power", anchored(mlx5Prefix + `Detected insufficient power`)},
	{health.CheckNIC, 6, info, false, "NIC queue timed out",
		anchored(mlx5Prefix + `(?:NETDEV WATCHDOG: CPU: \d+: transmit queue|TX timeout detected|RX timeout on channel)`)},
	{health.CheckNIC, 6, info, false, "NIC queue timed out", anchored(`NETDEV WATCHDOG: ` + devicePart + ` \(\w+\): transmit queue`)},

	{health.CheckReadOnly, 0, degraded, false, "file system is read-only after an error",
		anchored(`EXT[234]-fs \(` + devicePart + `\): Remounting filesystem read-only`)},
	{health.CheckReadOnly, 0, degraded, false, "file system is read-only after an error",
		anchored(`BTRFS info \(device ` + devicePart + `(?: state \w+|: state \w+)?\): forced readonly`)},
	{health.CheckReadOnly, 0, degraded, false, "file system was shut down after an error",
		anchored(`XFS \(` + devicePart + `\): (?:Filesystem has been shut down|` +
			`(?:Log I/O Error|Metadata I/O Error|I/O Error|Corruption of in-memory data)[^.]* [Dd]etected.* Shutting down filesystem)`)},

	{health.CheckDisk, 1, degraded, false, "a disk of a RAID array failed",
		anchored(`md/raid\d*:?` + devicePart + `: Disk failure on `)},
	{health.CheckDisk, 2, degraded, false, "NVMe device is unreachable",
		anchored(`block ` + devicePart + `: no available path - failing I/O`)},
	{health.CheckDisk, 3, degraded, true, "NVMe controller failed",
		anchored(`nvme ` + devicePart + `: (?:Disabling device after reset failure|Removing after probe failure)`)},
	{health.CheckDisk, 4, info, false, "NVMe controller is being reset",
		anchored(`nvme ` + devicePart + `: (?:I/O [\w ()]+ timeout, reset controller|controller is down; will reset)`)},
	{health.CheckDisk, 5, degraded, false, "a write to the disk was lost",
		anchored(`Buffer I/O error on dev ` + devicePart + `, logical block \d+, lost `)},
	{health.CheckDisk, 5, degraded, false, "a write to the disk was lost",
		anchored(`EXT[234]-fs \(` + devicePart + `\): I/O error while writing superblock`)},
	{health.CheckDisk, 6, degraded, false, "disk medium error",
		anchored(`(?:blk_update_request: )?critical medium error, dev ` + devicePart + `, sector `)},
	// One path of a multipath device can fail like this without harm.
	{health.CheckDisk, codeOtherDiskError, info, false, "disk I/O error",
		anchored(`(?:blk_update_request: )?I/O error, dev ` + devicePart + `, sector `)},

	// The mount-hang check takes the node out of service, and returns it when the server is back.
	{health.CheckNFS, 0, info, false, "NFS server did not respond", anchored(`nfs: server ` + devicePart + ` not responding`)},
	{health.CheckHungTask, 0, info, false, "a process was blocked in the kernel",
		anchored(`INFO: task .{1,64}:\d+ blocked for more than \d+ seconds\.$`)},
	{health.CheckSoftLockup, 0, info, false, "a CPU was stuck in the kernel",
		anchored(`(?:NMI )?(?:watchdog: )?BUG: soft lockup - CPU#\d+ stuck`)},
}

// kernelMessage is the meaning of a message in the kernel's log.
type kernelMessage struct {
	finding health.Finding
	gpuBus  string // PCI address, without the function, of the GPU that it concerns; "" if none
	reset   bool   // the driver has reset the GPU; finding has only evidence
	origin  origin
}

// classifyMessage returns the meaning of a kernel message, or false if it has none for the node's
// health.
func classifyMessage(text string) (kernelMessage, bool) {
	m, ok := classifyGPUMessage(text)
	if !ok {
		m, ok = applyMessageRules(text)
	}
	m.finding.Evidence = text
	return m, ok
}

func classifyGPUMessage(text string) (kernelMessage, bool) {
	if match := xidPattern.FindStringSubmatch(text); match != nil {
		return kernelMessage{finding: xid.Classify(parseCode(match[2]), match[3]), gpuBus: match[1]}, true
	}
	if match := sxidPattern.FindStringSubmatch(text); match != nil {
		f := xid.ClassifySwitch(parseCode(match[2]), match[3])
		f.Device = match[1]
		return kernelMessage{finding: f}, true
	}
	if match := offBusPattern.FindStringSubmatch(text); match != nil {
		return kernelMessage{finding: xid.Classify(xid.FallenOffBus, ""), gpuBus: match[1], origin: fromOffBusMessage}, true
	}
	if match := amdResetPattern.FindStringSubmatch(text); match != nil {
		return kernelMessage{gpuBus: match[1], reset: true}, true
	}
	return kernelMessage{}, false
}

// parseCode converts up to nine decimal digits.
func parseCode(digits string) uint32 {
	code, _ := strconv.ParseUint(digits, 10, 32)
	return uint32(code)
}

func applyMessageRules(text string) (kernelMessage, bool) {
	for i := range messageRules {
		rule := &messageRules[i]
		match := rule.pattern.FindStringSubmatch(text)
		if match == nil {
			continue
		}
		m := kernelMessage{finding: health.Finding{
			Check: rule.check, ErrorCode: rule.code, Severity: rule.severity, NeedsReboot: rule.reboot, Summary: rule.summary,
		}}
		for group, name := range rule.pattern.SubexpNames() {
			if name != "" {
				m.finding.Device = match[group]
			}
		}
		if rule.check == health.CheckAMDGPU || rule.check == health.CheckGPURecovery {
			m.gpuBus = m.finding.Device
		}
		isStorage := rule.check == health.CheckDisk || rule.check == health.CheckReadOnly
		return m, !isStorage || !removablePattern.MatchString(m.finding.Device)
	}
	return kernelMessage{}, false
}

// trimFunction returns a PCI address such as "0000:18:00.0" without its function.
func trimFunction(address string) string {
	device, _, _ := strings.Cut(address, ".")
	return device
}
