package health

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
)

// evidence separates the findings of a check that the driver or the kernel declares from those that Muster infers.
type evidence struct{ declared, inferred, source string }

const kernelLog = "The kernel's log"

var evidenceOf = map[Check]evidence{
	CheckXid:          {"All", "", "The kernel's log and NVML's events, judged by NVIDIA's Xid catalog and the driver's `nverror.h`"},
	CheckSXid:         {"All", "", "The kernel's log, judged by NVIDIA's list of SXids"},
	CheckAMDGPU:       {"All", "", "Messages of `amdgpu` in the kernel's log"},
	CheckGPUError:     {"All", "", "The [GPU monitor](gpu-monitor.md), with the vendor's severity"},
	CheckGPULost:      {"Lost, or off the bus", "Missing from the samples, silent on the bus for 20 seconds, or only unknown errors", "NVML's `GPU_IS_LOST`; the PCI bus in sysfs"},
	CheckGPUHang:      {"", "From a timeout", "Queries of the monitor; the PCI bus in sysfs"},
	CheckGPUMonitor:   {"The errors of a new process; the MIG mode", "A monitor or probe that fails or hangs", "`nvmlInit`, `cuInit` and `nvmlDeviceGetMigMode`; the monitor's output"},
	CheckUnmonitored:  {"", "From missing readings", "The monitor's output"},
	CheckGPURecovery:  {"All", "", "NVML's field `GET_GPU_RECOVERY_ACTION`; the kernel's log"},
	CheckECC:          {"Uncorrectable errors; the SRAM threshold", "The rate and number of corrected errors", "`nvmlDeviceGetTotalEccErrors` and `nvmlDeviceGetSramEccErrorStatus`, or the vendor's counters"},
	CheckRowRemap:     {"All", "", "`nvmlDeviceGetRemappedRows`, `nvmlDeviceGetRetiredPagesPendingStatus` and `nvmlDeviceGetUnrepairableMemoryFlag_v1`, which DCGM watches too"},
	CheckThermal:      {"The throttling", "From a temperature at the GPU's own threshold", "`nvmlDeviceGetCurrentClocksEventReasons` and `nvmlDeviceGetTemperatureThreshold`"},
	CheckGPUSlowdown:  {"The throttling", "That it is no change of the performance state", "`nvmlDeviceGetCurrentClocksEventReasons`, as `nvml.h` describes it"},
	CheckPCIeDegraded: {"", "From the link's past and its peers, under a job's load in P0 to P2", "The link in NVML or sysfs. NVIDIA shows how it follows the performance state in [its driver's tracker](https://github.com/NVIDIA/open-gpu-kernel-modules/issues/731)."},
	CheckNVLinkDown:   {"That a link is down", "That it should be up, from its past, its peers and the MIG mode at both ends", "`nvmlDeviceGetNvLinkState`, or AMD's `gpu_metrics`. The driver's `kernel_mig_manager.c` turns links off for MIG."},
	CheckNVLinkFabric: {"A failure to join; the fabric's health", "That joining takes too long; that the fabric manager has stopped or restarted", "`nvmlDeviceGetGpuFabricInfoV`; the kernel's log; the process `nv-fabricmanager`"},
	CheckLeftover:     {"", "From the memory in use outside jobs", "NVML's processes and `nvmlDeviceGetMemoryInfo`, with the note on NUMA nodes in `nvml.h`"},
	CheckOpenLogins:   {"", "From Muster's own failure to restrict them", "The cgroup `user.slice`"},

	CheckIBDown:     {"That a port is down", "That it should be up, from its past, its role or its peers", "`/sys/class/infiniband`"},
	CheckLinkFlap:   {"Each loss of the link", "That they are too many", "The port's counters in sysfs"},
	CheckLinkRate:   {"", "From the port's past and its peers", "The port's rate in sysfs"},
	CheckLinkErrors: {"", "From counters and `max_errors_per_minute`", "The port's counters in sysfs; NVML's fields of NVLink errors"},
	CheckNIC:        {"All", "", "Messages of the network driver in the kernel's log"},

	CheckPCIeErrors:   {"Fatal errors", "The rate of corrected errors and replays", "`aer_dev_fatal` and `aer_dev_correctable` in sysfs; `nvmlDeviceGetPcieReplayCounter`"},
	CheckEDAC:         {"Uncorrectable errors", "The rate of corrected errors", "`/sys/devices/system/edac`; the kernel's log"},
	CheckMachineCheck: {"All", "", "Machine check exceptions and the firmware's records in the kernel's log"},

	CheckMountHang: {"An error of the file system", "A timeout, or a missing mount", "Muster's queries of the mount points"},
	CheckNFS:       {"All", "", kernelLog},
	CheckDisk:      {"The error", "That the node depends on the disk", kernelLog},
	CheckReadOnly:  {"All", "", kernelLog},
	CheckDiskSpace: {"", "From thresholds", "`statfs`"},
	CheckContainer: {"", "From a trial", "A test container"},

	CheckHungTask:    {"All", "", kernelLog},
	CheckSoftLockup:  {"All", "", kernelLog},
	CheckClockOffset: {"", "From a threshold", "The timestamps of the leader's messages"},
	CheckProbeHang:   {"", "From a timeout", "Muster's probes"},
	CheckPreflight:   {"", "From an exit status", "The site's program"},
	CheckRisk:        {"", "From earlier faults", "The node's fault score"},
	CheckVersion:     {"", "From the site's requirements", "The versions that the node reports"},
	CheckTest:        {"", "From a test's result", "The site's tests"},
}

const evidenceHeader = `
## Evidence

The driver or the kernel declares some faults. Muster infers the others from readings, after it has
[ruled out the usual explanations](health.md#readings-that-are-no-fault).

| Check | Declared by the driver or kernel | Inferred by Muster | Source |
|---|---|---|---|
`

func evidenceSection(t *testing.T) string {
	var text strings.Builder
	text.WriteString(evidenceHeader)
	for _, check := range Checks() {
		e := evidenceOf[check]
		if e.source == "" || e.declared+e.inferred == "" {
			t.Errorf("add the check %s to evidenceOf", check)
		}
		fmt.Fprintf(&text, "| `%s` | %s | %s | %s |\n", check, cmp.Or(e.declared, "Nothing"), cmp.Or(e.inferred, "Nothing"), e.source)
	}
	return text.String()
}
