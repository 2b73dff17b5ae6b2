package conf

import (
	"path"

	"muster/health"
)

// minMountTime is the lower bound of mount_interval and mount_timeout, in milliseconds.
const minMountTime = 100

type healthChecksTable struct {
	Disable            []string  `toml:"disable" doc:"Checks whose findings nodes do not report, such as leftover. To see the findings of a check without acting on them, write a rule with action = \"record\" instead."`
	IgnoreDevices      []string  `toml:"ignore_devices" doc:"Devices and mount points whose findings nodes do not report, such as mlx5_2/1, mlx5_3 or /mnt/*. A * does not match a slash. Ignored ports are not read at all, so they have no metrics."`
	SampleInterval     millis    `toml:"sample_interval" default:"1s" doc:"Time between two samples of each accelerator, from 250ms to 5s. Raise it if the queries disturb jobs."`
	MountInterval      millis    `toml:"mount_interval" default:"1s" doc:"Time between two queries of each file system by each node. Raise it if the queries are a burden on the file servers."`
	MountTimeout       millis    `toml:"mount_timeout" default:"5s" doc:"Time in which a file system must answer. Raise it if file servers pause for longer under load."`
	MinFreeSpace       megabytes `toml:"min_free_space" default:"100M" doc:"A local file system is nearly full if less than this, and less than 5% of it, is free."`
	MinPCIeWidth       uint16    `toml:"min_pcie_width" default:"0" doc:"Number of PCIe lanes that every GPU must have, up to 32. With 0, each GPU must only keep the highest number that it has had."`
	MaxErrorsPerMinute count     `toml:"max_errors_per_minute" default:"100" doc:"Highest normal rate of the errors of a network port, a GPU's NVLinks, a PCIe link or a memory controller."`
	MaxClockOffset     millis    `toml:"max_clock_offset" default:"5s" doc:"Largest normal difference between a node's clock and the leader's."`
}

func (b *builder) healthChecks(t *healthChecksTable) health.CheckConfig {
	const table = "health.checks"
	c := health.CheckConfig{
		IgnoredDevices:     t.IgnoreDevices,
		SampleIntervalMS:   uint32(t.SampleInterval),
		MountIntervalMS:    uint32(t.MountInterval),
		MountTimeoutMS:     uint32(t.MountTimeout),
		MinFreeMB:          uint64(t.MinFreeSpace),
		MinPCIeWidth:       uint32(t.MinPCIeWidth),
		MaxErrorsPerMinute: uint32(t.MaxErrorsPerMinute),
		MaxClockOffsetMS:   uint32(t.MaxClockOffset),
	}
	for _, name := range t.Disable {
		check := parseEnum(b, table, "disable", name, health.Checks()...)
		if check == health.CheckTest {
			b.fail(table+".disable", "disable: test is not a check that nodes run; remove the [[health.test]] table instead")
		}
		if check == health.CheckVersion {
			b.fail(table+".disable", "disable: version is not a check that nodes run; remove the [[health.require]] table instead")
		}
		if check == health.CheckRisk {
			b.fail(table+".disable", "disable: risk is not a check that nodes run; remove move_score instead")
		}
		c.Disabled = append(c.Disabled, check)
	}
	for _, pattern := range t.IgnoreDevices {
		if _, err := path.Match(pattern, ""); err != nil {
			b.fail(table+".ignore_devices", "ignore_devices: %s is not a valid pattern", describe(pattern))
		}
	}
	if t.SampleInterval < minSampleInterval || t.SampleInterval > maxSampleInterval {
		b.fail(table+".sample_interval", `sample_interval: want "%dms" to "%ds"`, minSampleInterval, maxSampleInterval/1000)
	}
	if t.MountInterval < minMountTime {
		b.fail(table+".mount_interval", `mount_interval: want at least "%dms"`, minMountTime)
	}
	if t.MountTimeout < minMountTime {
		b.fail(table+".mount_timeout", `mount_timeout: want at least "%dms"`, minMountTime)
	}
	if t.MinPCIeWidth > 32 {
		b.fail(table+".min_pcie_width", "min_pcie_width: want 0 to 32 lanes, got %d", t.MinPCIeWidth)
	}
	return c
}

// Bounds of sample_interval, in milliseconds. noded restarts a monitor that is silent for ten seconds.
const (
	minSampleInterval = 250
	maxSampleInterval = 5000
)
