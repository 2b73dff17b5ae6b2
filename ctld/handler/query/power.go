package query

import (
	"cmp"
	"fmt"
	"strings"

	"muster/api"
	"muster/conf/settings"
	"muster/partition"
)

// powerParameters returns the power saving settings under Slurm's names. Slurm's ResumeTimeout also
// bounds a reboot, so without power saving it shows the reboot timeout.
func powerParameters(c *settings.Cluster) []api.ConfigPair {
	p := &c.Power
	resumeTimeout := c.Timers.RebootTimeout
	if p.IsEnabled() {
		resumeTimeout = p.Timers.ResumeTimeout
	}
	suspendTime := formatSeconds(p.Timers.SuspendTime)
	if p.Timers.SuspendTime == partition.NeverSuspend {
		suspendTime = "INFINITE"
	}
	suspendTimeout := formatSeconds(p.Timers.SuspendTimeout)
	if p.Timers.SuspendTimeout == 0 {
		suspendTimeout = "NONE"
	}
	return []api.ConfigPair{
		{Key: "ResumeFailProgram", Value: cmp.Or(p.ResumeFailProgram, "(null)")},
		{Key: "ResumeProgram", Value: cmp.Or(p.ResumeProgram, "(null)")},
		{Key: "ResumeRate", Value: fmt.Sprintf("%d nodes/min", p.ResumeRate)},
		{Key: "ResumeTimeout", Value: formatSeconds(resumeTimeout)},
		{Key: "SuspendExcNodes", Value: cmp.Or(p.Exclusions.Nodes, "(null)")},
		{Key: "SuspendExcParts", Value: cmp.Or(strings.Join(p.Exclusions.Partitions, ","), "(null)")},
		{Key: "SuspendExcStates", Value: cmp.Or(strings.ToLower(strings.Join(p.Exclusions.States, ",")), "(null)")},
		{Key: "SuspendProgram", Value: cmp.Or(p.SuspendProgram, "(null)")},
		{Key: "SuspendRate", Value: fmt.Sprintf("%d nodes/min", p.SuspendRate)},
		{Key: "SuspendTime", Value: suspendTime},
		{Key: "SuspendTimeout", Value: suspendTimeout},
	}
}
