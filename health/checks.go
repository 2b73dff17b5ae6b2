package health

import (
	"slices"
	"strings"
	"time"
)

// CheckConfig is the [health.checks] table of cluster.toml.
type CheckConfig struct {
	Disabled       []Check  `wire:"1" toml:"health.checks.disable" type:"check" doc:"Checks whose findings nodes do not report, such as leftover. To see the findings of a check without acting on them, write a rule with action = \"record\" instead."`
	IgnoredDevices []string `wire:"2" toml:"health.checks.ignore_devices" type:"pattern" doc:"Devices and mount points whose findings nodes do not report, such as mlx5_2/1, mlx5_3 or /mnt/*. A * does not match a slash. Ignored ports are not read at all, so they have no metrics."`
	// noded restarts a monitor that is silent for ten seconds.
	SampleIntervalMS   uint32 `wire:"9" toml:"health.checks.sample_interval" type:"milliseconds" default:"1s" min:"250ms" max:"5s" doc:"Time between two samples of each accelerator. Raise it if the queries disturb jobs."`
	MountTimeoutMS     uint32 `wire:"4" toml:"health.checks.mount_timeout" type:"milliseconds" default:"5s" min:"100ms" doc:"Time in which a file system must answer. Raise it if file servers pause for longer under load. Each node queries each file system five times in this period, and at most once a second."`
	MinFreeMB          uint64 `wire:"5" toml:"health.checks.min_free_space" type:"megabytes" default:"100M" doc:"A local file system is nearly full if less than this, and less than 5% of it, is free."`
	MinPCIeWidth       uint32 `wire:"6" toml:"health.checks.min_pcie_width" default:"0" max:"32" doc:"Number of PCIe lanes that every GPU must have. With 0, each GPU must only keep the highest number that it has had."`
	MaxErrorsPerMinute uint32 `wire:"7" toml:"health.checks.max_errors_per_minute" type:"count" default:"100" doc:"Highest normal rate of the errors of a network port, a GPU's NVLinks, a PCIe link or a memory controller."`
	MaxClockOffsetMS   uint32 `wire:"8" toml:"health.checks.max_clock_offset" type:"milliseconds" default:"5s" doc:"Largest normal difference between a node's clock and the leader's."`
}

// DefaultCheckConfig returns the settings of a node that has not received any from the leader.
func DefaultCheckConfig() CheckConfig {
	return CheckConfig{
		MountTimeoutMS:     5000,
		SampleIntervalMS:   1000,
		MinFreeMB:          100,
		MaxErrorsPerMinute: 100,
		MaxClockOffsetMS:   5000,
	}
}

// MountInterval returns the time between two queries of a file system. A site that allows slow answers gets fewer queries.
func (c CheckConfig) MountInterval() time.Duration {
	const queriesPerTimeout = 5
	return max(time.Second, time.Duration(c.MountTimeoutMS)*time.Millisecond/queriesPerTimeout)
}

// Ignores reports whether the check or the device of f is excluded from checking.
func (c *CheckConfig) Ignores(f *Finding) bool {
	if slices.Contains(c.Disabled, f.Check) {
		return true
	}
	return f.Device != "" && c.IgnoresDevice(f.Device)
}

// IgnoresDevice reports whether a device is excluded from checking. A port such as mlx5_2/1 is excluded with its NIC.
func (c *CheckConfig) IgnoresDevice(name string) bool {
	nic, _, _ := strings.Cut(name, "/")
	return matchesAny(c.IgnoredDevices, name) || nic != "" && matchesAny(c.IgnoredDevices, nic)
}
