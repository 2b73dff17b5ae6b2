package health

import (
	"slices"

	"muster/internal/faults"
)

// HasCodes reports whether findings of the check have an ErrorCode.
func (c Check) HasCodes() bool {
	switch c {
	case CheckXid, CheckSXid, CheckAMDGPU, CheckGPUError, CheckNIC, CheckDisk, CheckNVLinkFabric,
		CheckLinkFlap, CheckPCIeErrors, CheckEDAC:
		return true
	}
	return false
}

// Rule is one row of the site's policy. A field with its zero value matches every finding.
type Rule struct {
	Check    Check    `wire:"1"`
	Codes    []uint32 `wire:"2"`
	Severity Severity `wire:"3"`
	Action   Action   `wire:"4"`
}

func (r *Rule) matches(f *Finding) bool {
	checkMatches := r.Check == "" || r.Check == f.Check
	codeMatches := len(r.Codes) == 0 || slices.Contains(r.Codes, f.ErrorCode)
	severityMatches := r.Severity == 0 || r.Severity == f.Severity
	return checkMatches && codeMatches && severityMatches
}

// ActionFor returns the action of the first rule that matches f, or else the default action.
func (c *Config) ActionFor(f *Finding) Action {
	for i := range c.Rules {
		if c.Rules[i].matches(f) {
			return c.Rules[i].Action
		}
	}
	return defaultAction(f)
}

// defaultAction ends jobs only for a broken device that they hold, or a broken NVSwitch, which
// connects all GPUs. Other faults of the whole node may be temporary, or harmless to most jobs.
func defaultAction(f *Finding) Action {
	if f.Severity < SeverityDegraded {
		return ActionRecord
	}
	if faults.Enabled(faults.NoiseKills) && f.Check == CheckThermal {
		return ActionFail
	}
	switch f.Check {
	case CheckThermal, CheckGPUSlowdown, CheckLeftover, CheckGPUMonitor, CheckProbeHang, CheckTest,
		CheckMountHang, CheckDiskSpace, CheckClockOffset:
		return ActionDrain // neither a reset nor a reboot is known to help
	}
	isGPUFault := len(f.Indexes) > 0 || f.Check == CheckSXid
	switch {
	case isGPUFault && f.Severity == SeverityBroken:
		return ActionFail
	case isGPUFault, f.NeedsReboot, f.Check == CheckXid:
		return ActionRepair
	}
	return ActionDrain
}

// ExplainsFailure reports whether a job that fails while it is affected by the condition counts as
// a victim of the node rather than as having failed by itself.
func (c *Condition) ExplainsFailure() bool {
	switch c.Finding.Check {
	case CheckGPUMonitor, CheckProbeHang, CheckClockOffset, CheckLeftover, CheckPreflight, CheckTest:
		return false // these do not indicate a hardware fault under a running job
	case CheckDiskSpace:
		return false // the job may have filled the disk itself
	}
	isEnforced := c.Action >= ActionDrain && c.Withheld != WithheldDryRun
	return isEnforced && (c.Finding.Severity == SeverityBroken || c.Action == ActionFail)
}
