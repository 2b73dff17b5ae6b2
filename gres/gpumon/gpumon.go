// Package gpumon defines the protocol between noded and a GPU monitor: a program that prints one
// JSON [Message] per line on its standard output. muster-nvml is the monitor for NVIDIA GPUs; other
// vendors can supply their own.
//
// A monitor prints the samples of all its GPUs in one line at the interval in [IntervalVariable], and each event as it
// occurs. When it is run with the arguments "reset INDEX", it resets that GPU and exits with status 0
// if it succeeded. docs/reference/gpu-monitor.md is the specification.
package gpumon

import (
	"cmp"
	"maps"
	"slices"
)

// Message is one line of a monitor's output.
type Message struct {
	// Inventory is optional. If it is present, it must be in or before the first line of samples.
	Inventory []Device `json:"inventory,omitempty"`
	// Samples holds one entry for each GPU. It is empty but not nil if the monitor finds no GPU.
	Samples []Sample `json:"samples,omitzero"`
	Event   *Event   `json:"event,omitempty"`
}

// Device holds the properties of a physical GPU that sysfs does not show. The chips of a card that has one PCI address
// are separate Devices with the same BusID.
type Device struct {
	BusID  string  `json:"bus_id"` // PCI address, such as "0000:18:00.0"
	UUID   string  `json:"uuid,omitempty"`
	File   string  `json:"file,omitempty"` // device file, such as /dev/nvidia3
	Model  string  `json:"model,omitempty"`
	Peers  []Peer  `json:"peers,omitempty"`
	MIG    bool    `json:"mig,omitempty"`    // programs can use only its Slices, even if it has none
	Slices []Slice `json:"slices,omitempty"` // MIG instances
}

// LacksSlices reports whether no program can use the device until MIG instances are created.
func (d Device) LacksSlices() bool { return d.MIG && (len(d.Slices) == 0 || d.Slices[0].File == "") }

// Peer is the bundle of a GPU's NVLinks that end at one device.
type Peer struct {
	BusID string `json:"bus_id,omitempty"` // PCI address of the peer GPU; empty for an NVSwitch
	Lanes int    `json:"lanes"`
}

// Slice is a MIG instance, which programs see as a separate GPU.
type Slice struct {
	UUID     string `json:"uuid"`
	Instance int    `json:"instance"` // GPU instance ID
	Profile  string `json:"profile"`  // such as 1g.10gb
	File     string `json:"file"`     // capability file of its GPU instance or, if it has only a part of that, of its compute instance
}

// Sample holds the readings of one physical GPU. A nil field was not measured.
type Sample struct {
	Index    int    `json:"index"` // the monitor's number for the GPU, from 0
	UUID     string `json:"uuid,omitempty"`
	Serial   string `json:"serial,omitempty"` // the serial number on the board
	BusID    string `json:"bus_id,omitempty"` // PCI address, such as "0000:18:00.0"
	Model    string `json:"model,omitempty"`
	Driver   string `json:"driver_version,omitempty"`
	Firmware string `json:"firmware_version,omitempty"` // such as that of the video BIOS
	// Lost is the error with which the driver reports that the GPU is gone, or "". It ends the GPU's jobs.
	Lost string `json:"lost,omitempty"`
	// Unresponsive describes a query of the GPU that has timed out, or is "". The driver may be merely busy.
	Unresponsive string `json:"unresponsive,omitempty"`
	// Unmonitored explains why the monitor has no readings of a GPU that may well work, such as a missing tool, or is "".
	// The GPU stays in service.
	Unmonitored string `json:"unmonitored,omitempty"`
	// Faults lists the faults that the vendor's software currently reports.
	Faults []Fault `json:"faults,omitempty"`
	// Resets increases when the GPU has been reset, which clears the faults that need a reset.
	Resets *uint64 `json:"resets,omitempty"`

	// The following states explain readings that would otherwise look like faults.
	PerformanceState *uint64 `json:"performance_state,omitempty"` // from 0, the fastest, to 15
	MIG              *bool   `json:"mig,omitempty"`               // the GPU is in MIG mode now
	HasDisplay       bool    `json:"display,omitempty"`           // it drives a screen, so it cannot be reset
	IsNUMANode       bool    `json:"numa_node,omitempty"`         // Linux manages its memory, and may use it without any process

	Utilization       *uint64 `json:"utilization_percent,omitempty"`
	MemoryUtilization *uint64 `json:"memory_utilization_percent,omitempty"` // time spent reading or writing
	MemoryUsed        *uint64 `json:"memory_used_bytes,omitempty"`
	MemoryTotal       *uint64 `json:"memory_total_bytes,omitempty"`

	Processes []Process `json:"processes,omitempty"`

	// The following are means since the previous sample. The rates are seen from the GPU.
	SMActivity      *uint64 `json:"sm_activity_percent,omitempty"`     // share of the compute units that had work
	SMOccupancy     *uint64 `json:"sm_occupancy_percent,omitempty"`    // resident warps, of the most possible
	TensorActivity  *uint64 `json:"tensor_activity_percent,omitempty"` // time in which the tensor cores worked
	PCIeReceiveRate *uint64 `json:"pcie_receive_bytes_per_second,omitempty"`
	PCIeSendRate    *uint64 `json:"pcie_send_bytes_per_second,omitempty"`
	LinkReceiveRate *uint64 `json:"link_receive_bytes_per_second,omitempty"` // summed over all links
	LinkSendRate    *uint64 `json:"link_send_bytes_per_second,omitempty"`

	Temperature         *uint64 `json:"temperature_celsius,omitempty"`
	MemoryTemperature   *uint64 `json:"memory_temperature_celsius,omitempty"`
	SlowdownTemperature *uint64 `json:"slowdown_temperature_celsius,omitempty"`
	Power               *uint64 `json:"power_milliwatts,omitempty"`
	Energy              *uint64 `json:"energy_millijoules,omitempty"` // counter
	SMClock             *uint64 `json:"sm_clock_mhz,omitempty"`
	MemoryClock         *uint64 `json:"memory_clock_mhz,omitempty"`
	// Throttle lists the reasons for which the clocks are currently reduced.
	Throttle []ThrottleReason `json:"throttle,omitempty"`

	// The ECC counters start at 0 when the GPU is reset.
	ECCCorrected      *uint64 `json:"ecc_corrected,omitempty"`
	ECCUncorrected    *uint64 `json:"ecc_uncorrected,omitempty"`
	RowsCorrectable   *uint64 `json:"remapped_rows_correctable,omitempty"`
	RowsUncorrectable *uint64 `json:"remapped_rows_uncorrectable,omitempty"`
	RemapPending      bool    `json:"remap_pending,omitempty"`
	RemapFailed       bool    `json:"remap_failed,omitempty"`
	// RetirementPending is RemapPending for GPUs that retire whole pages. Unlike the others, they do not contain errors.
	RetirementPending  bool `json:"retirement_pending,omitempty"`
	MemoryUnrepairable bool `json:"memory_unrepairable,omitempty"`
	// SRAMThresholdExceeded is true once the on-chip memory has had so many errors that the vendor replaces the GPU.
	SRAMThresholdExceeded *bool `json:"sram_threshold_exceeded,omitempty"`

	PCIeGeneration    *uint64 `json:"pcie_generation,omitempty"`     // an idle GPU lowers it to save power
	PCIeMaxGeneration *uint64 `json:"pcie_max_generation,omitempty"` // the highest that both the GPU and its slot support

	PCIeWidth    *uint64 `json:"pcie_width,omitempty"` // lanes
	PCIeMaxWidth *uint64 `json:"pcie_max_width,omitempty"`
	PCIeReplays  *uint64 `json:"pcie_replays,omitempty"` // counter
	Links        []Link  `json:"links,omitempty"`
	LinkReceived *uint64 `json:"link_received_bytes,omitempty"` // counter, summed over all links
	LinkSent     *uint64 `json:"link_sent_bytes,omitempty"`     // counter, summed over all links

	// Fabric is empty unless the GPU is attached to a switched fabric, such as NVSwitches.
	Fabric      FabricState `json:"fabric,omitempty"`
	FabricError string      `json:"fabric_error,omitempty"` // the cause of FabricFailed
	// FabricHealth tells whether each problem is present. It omits those that the driver does not report on.
	FabricHealth map[FabricProblem]bool `json:"fabric_health,omitempty"`
	// Domain identifies the GPUs, on any node, that the fabric connects to this one. For NVIDIA's, it is the cluster
	// UUID and the clique ID, joined by a dot. It is empty unless the GPU has joined a fabric that can span nodes.
	Domain string `json:"fabric_domain,omitempty"`
	// Recovery is the action that the driver requires before the GPU is fully usable again, if any.
	Recovery Recovery `json:"recovery,omitempty"`
}

// Failure returns why the sample has no readings, or "" if the GPU has responded.
func (s *Sample) Failure() string { return cmp.Or(s.Lost, s.Unresponsive, s.Unmonitored) }

// Process is a process that uses a GPU.
type Process struct {
	PID        int    `json:"pid"`
	MemoryUsed uint64 `json:"memory_used_bytes,omitempty"` // on this GPU; 0 if it was not measured
	IsGraphics bool   `json:"graphics,omitempty"`          // it renders, as a display server does
}

// Fault is a state of a GPU that lasts for as long as its samples list it.
type Fault struct {
	Code     uint32 `json:"code,omitempty"` // the vendor's number
	Severity string `json:"severity"`       // as for Event
	Text     string `json:"text,omitempty"`
}

// FabricState is the state of a GPU's registration with its fabric.
type FabricState string

// Fabric states.
const (
	FabricReady   FabricState = "ready"
	FabricPending FabricState = "pending" // normal for a short time after a boot or reset
	FabricFailed  FabricState = "failed"
)

// FabricProblem is a fault that a GPU can have after it has joined its fabric.
type FabricProblem string

// Fabric problems.
const (
	FabricUnhealthy         FabricProblem = "unhealthy"        // the driver's overall verdict
	FabricLimitedCapacity   FabricProblem = "limited_capacity" // likewise
	FabricDegradedBandwidth FabricProblem = "degraded_bandwidth"
	FabricRouteUnhealthy    FabricProblem = "route_unhealthy"
	FabricRouteRecovery     FabricProblem = "route_recovery"
	FabricTimeoutRecovery   FabricProblem = "access_timeout_recovery"
	FabricMisconfigured     FabricProblem = "incorrect_configuration"
)

// FabricProblems returns the problems that are present, in alphabetical order.
func (s *Sample) FabricProblems() []FabricProblem {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.FabricHealth)), func(p FabricProblem) bool { return !s.FabricHealth[p] })
}

// Recovery is an action that repairs a GPU.
type Recovery string

// Recovery actions.
const (
	RecoveryReset  Recovery = "reset"
	RecoveryReboot Recovery = "reboot"
)

// ThrottleReason is a cause of reduced clocks.
type ThrottleReason string

// Throttle reasons.
const (
	ThrottlePowerCap        ThrottleReason = "power_cap"        // normal under full load
	ThrottleThermal         ThrottleReason = "thermal"          // by the hardware
	ThrottleSoftwareThermal ThrottleReason = "software_thermal" // by the driver; common on healthy GPUs
	ThrottlePowerBrake      ThrottleReason = "power_brake"
	ThrottleHardware        ThrottleReason = "hardware" // a hardware slowdown with no other reason
)

// Link is one link between GPUs, such as an NVLink.
type Link struct {
	Index  int     `json:"index"`
	Up     bool    `json:"up"`
	Errors *uint64 `json:"errors,omitempty"` // counter
	Peer   string  `json:"peer,omitempty"`   // PCI address of the GPU at the other end; empty for a switch, or if unknown
}

// Event is an error that the driver reported for a GPU.
type Event struct {
	Index int    `json:"index"`
	Xid   uint32 `json:"xid,omitempty"` // NVIDIA's error number
	// Code, Severity and Text describe an error of another vendor. Severity is "info",
	// "application", "degraded" or "broken".
	Code     uint32 `json:"code,omitempty"`
	Severity string `json:"severity,omitempty"`
	Text     string `json:"text,omitempty"`
}
