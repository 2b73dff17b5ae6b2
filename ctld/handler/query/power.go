package query

import (
	"strings"

	"muster/api"
	"muster/conf/settings"
	"muster/internal/hostlist"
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
	suspendTime := secondsSetting("SuspendTime", p.Timers.SuspendTime)
	if p.Timers.SuspendTime == partition.NeverSuspend {
		suspendTime = api.ConfigPair{Key: "SuspendTime", Value: "INFINITE", Unlimited: true}
	}
	suspendTimeout := secondsSetting("SuspendTimeout", p.Timers.SuspendTimeout)
	if p.Timers.SuspendTimeout == 0 {
		suspendTimeout.Value = "NONE"
	}
	states := make([]string, len(p.Exclusions.States))
	for i, state := range p.Exclusions.States {
		states[i] = strings.ToLower(state)
	}
	return []api.ConfigPair{
		textSetting("ResumeFailProgram", p.ResumeFailProgram),
		textSetting("ResumeProgram", p.ResumeProgram),
		numberSetting("ResumeRate", p.ResumeRate, "nodes/min"),
		secondsSetting("ResumeTimeout", resumeTimeout),
		textSetting("SuspendExcNodes", hostlist.Split(p.Exclusions.Nodes)...), // stored as the administrator wrote it
		textSetting("SuspendExcParts", p.Exclusions.Partitions...),
		textSetting("SuspendExcStates", states...),
		textSetting("SuspendProgram", p.SuspendProgram),
		numberSetting("SuspendRate", p.SuspendRate, "nodes/min"),
		suspendTime,
		suspendTimeout,
	}
}
