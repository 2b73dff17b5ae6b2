package conf

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"muster/conf/settings"
	"muster/job"
)

// checkPrograms drops the empty entries of lists, and rejects zero timeouts for configured programs. A prolog or epilog
// without any time to run would fail for every job and drain all nodes.
func (b *builder) checkPrograms() {
	p := &b.file.Cluster.Programs
	programs := 0
	for _, list := range []*[]string{&p.Prolog, &p.Epilog, &p.PrologSlurmctld, &p.EpilogSlurmctld} {
		*list = slices.DeleteFunc(*list, func(name string) bool { return name == "" })
		programs += len(*list)
	}
	if p.Timeout == 0 && (programs > 0 || p.TaskEpilog != "") {
		b.fail("programs.prolog_epilog_timeout", "prolog_epilog_timeout: want at least 1s when a prolog or epilog is set")
	}
	if p.Reboot != "" && b.file.Cluster.Timers.RebootTimeout == 0 {
		b.fail("timers.reboot_timeout", "reboot_timeout: want the time that a node needs to boot; with 0, every rebooted node is set DOWN at once")
	}
	if p.UseInteractiveStep && p.InteractiveStepOptions == "" {
		b.fail("programs.interactive_step_options", "interactive_step_options must not be empty if use_interactive_step is set")
	}
}

// parsePortRange parses the ports for srun --resv-ports, such as "12000-12999".
func parsePortRange(text string) (job.Ports, error) {
	from, to, _ := strings.Cut(text, "-")
	first, firstErr := strconv.ParseUint(from, 10, 16)
	last, lastErr := strconv.ParseUint(to, 10, 16)
	parsed := firstErr == nil && lastErr == nil
	if !parsed || first < 1024 || last < first {
		return job.Ports{}, fmt.Errorf("%q: want a range within 1024-65535, such as 12000-12999", text)
	}
	return job.Ports{First: uint16(first), Count: uint16(last - first + 1)}, nil
}

// parseHealthCheckStates parses the comma-separated values of health_check_node_state.
func parseHealthCheckStates(list string) (settings.HealthCheckStates, error) {
	names := append(settings.HealthCheckStateNames(), "ANY")
	var states settings.HealthCheckStates
	for word := range strings.SplitSeq(list, ",") {
		switch name, err := enum(names...)(strings.TrimSpace(word)); {
		case err != nil:
			return 0, err
		case name == "ANY":
			states |= settings.HealthCheckAny
		default:
			states |= 1 << slices.Index(names, name)
		}
	}
	for _, only := range []settings.HealthCheckStates{settings.HealthCheckStartOnly, settings.HealthCheckRebootOnly} {
		if states&only != 0 && states != only {
			return 0, fmt.Errorf("%s cannot be combined with other values", only.Names()[0])
		}
	}
	if states == settings.HealthCheckCycle {
		states |= settings.HealthCheckAny
	}
	return states, nil
}
