package health

import (
	"slices"

	"muster/internal/faults"
)

// HasCodes reports whether findings of the check have an ErrorCode.
func (c Check) HasCodes() bool {
	listsCodes := func(r Response) bool { return r.Check == c && r.Codes != nil }
	return c == CheckSXid || c == CheckGPUError || slices.ContainsFunc(responses, listsCodes)
}

// Rule is one row of the site's policy. A field with its zero value matches every finding.
type Rule struct {
	Check    Check    `wire:"1" toml:"check" type:"optional check" doc:"Name of a check, such as xid, gpu-lost or mount-hang."`
	Codes    []uint32 `wire:"2" toml:"codes" type:"error codes" doc:"Error codes of the check, such as 109 or [13, 31] for xid."`
	Severity Severity `wire:"3" toml:"severity" type:"optional severity" doc:"Severity of the finding: info, application, degraded or broken."`
	Action   Action   `wire:"4" toml:"action" type:"action" doc:"record (only record it and notify the affected jobs), drain (also keep new jobs off the GPU or node), repair (also repair it once idle) or fail (also end the affected jobs now). Required."`
}

func (r *Rule) matches(f *Finding) bool {
	return (r.Check == "" || r.Check == f.Check) && f.matches(r.Codes, r.Severity)
}

// matches reports whether f has one of the codes and the severity. Zero values match every finding.
func (f *Finding) matches(codes []uint32, severity Severity) bool {
	return (len(codes) == 0 || slices.Contains(codes, f.ErrorCode)) && (severity == 0 || severity == f.Severity)
}

// isSpecific reports whether the rule selects findings by more than their check.
func (r *Rule) isSpecific() bool { return len(r.Codes) > 0 || r.Severity != 0 }

// isMild reports whether f is the harmless form of a fault, such as a slow answer for mount-hang.
func (f *Finding) isMild() bool {
	checks := []Check{
		CheckThermal, CheckPCIeDegraded, CheckLinkErrors, CheckMountHang, CheckECC, CheckGPURecovery, CheckMachineCheck,
		CheckIBDown, CheckLinkRate, CheckNVLinkDown,
	}
	return f.Severity == SeverityInfo && slices.Contains(checks, f.Check)
}

// ActionFor returns the action of the first rule that matches f, or else the default action. A rule for a whole
// check does not cover its mild findings.
func (c *Config) ActionFor(f *Finding) Action {
	// A repair or an eviction would harm the jobs that need no container, or would follow every boot.
	if f.Check == CheckContainer || f.Response().Basis == Expected {
		return min(c.ruleAction(f), ActionDrain)
	}
	return c.ruleAction(f)
}

func (c *Config) ruleAction(f *Finding) Action {
	for i := range c.Rules {
		if c.Rules[i].matches(f) && (!f.isMild() || c.Rules[i].isSpecific()) {
			return c.Rules[i].Action
		}
	}
	return defaultAction(f)
}

// defaultAction returns the action of the finding's Response, unless that needs a GPU and the finding names none.
func defaultAction(f *Finding) Action {
	action := f.Response().Action
	switch {
	case faults.Enabled(faults.NoiseKills) && f.Check == CheckThermal:
		return ActionFail
	case len(f.Indexes) > 0 || f.Check == CheckSXid:
		return action
	case f.NeedsReboot || f.ConcernsAllGPUs():
		return min(action, ActionRepair)
	}
	return min(action, ActionDrain)
}
