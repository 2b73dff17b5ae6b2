package conf

import (
	"slices"
	"strings"

	"muster/conf/settings"
)

// buildHealthCheck converts the keys of [programs] that configure the HealthCheckProgram.
func (b *builder) buildHealthCheck() {
	p := &b.schema.Programs
	h := settings.HealthCheck{
		Program:  b.absolutePath("programs", "health_check", p.HealthCheck),
		Interval: uint32(p.HealthCheckInterval),
		Timeout:  uint32(p.HealthCheckTimeout),
		States:   b.healthCheckStates(p.HealthCheckNodeState),
	}
	if h.Timeout == 0 {
		b.fail("programs.health_check_timeout", "health_check_timeout: want at least 1s")
	}
	b.file.Cluster.Programs.HealthCheck = h
}

// healthCheckStates parses the comma-separated values of health_check_node_state.
func (b *builder) healthCheckStates(list string) settings.HealthCheckStates {
	const key = "health_check_node_state"
	names := settings.HealthCheckStateNames()
	var states settings.HealthCheckStates
	for word := range strings.SplitSeq(list, ",") {
		name := b.oneOf("programs", key, strings.TrimSpace(word), append(names, "ANY")...)
		if i := slices.Index(names, name); i >= 0 {
			states |= 1 << i
		} else if name == "ANY" {
			states |= settings.HealthCheckAny
		}
	}
	for _, only := range []settings.HealthCheckStates{settings.HealthCheckStartOnly, settings.HealthCheckRebootOnly} {
		if states&only != 0 && states != only {
			b.fail("programs."+key, "%s: %s cannot be combined with other values", key, only.Names()[0])
			break
		}
	}
	if states == settings.HealthCheckCycle {
		states |= settings.HealthCheckAny
	}
	return states
}
