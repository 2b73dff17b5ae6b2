package settings

// HealthCheck configures the site's HealthCheckProgram (slurm.conf(5)).
type HealthCheck struct {
	Program  string            `wire:"1" toml:"programs.health_check" type:"path" doc:"Program that checks a node, such as /usr/sbin/nhc, run as noded's user when noded starts and every health_check_interval (HealthCheckProgram). It acts by itself, usually with scontrol update; its exit status is only logged."`
	Interval uint32            `wire:"2" toml:"programs.health_check_interval" type:"seconds" default:"0s" doc:"Time between runs of health_check (HealthCheckInterval). With 0, it runs only if health_check_node_state is START_ONLY or REBOOT_ONLY."`
	States   HealthCheckStates `wire:"4" toml:"programs.health_check_node_state" type:"health check states" default:"ANY" doc:"Comma-separated states of the nodes on which health_check runs: ANY, IDLE, NONDRAINED_IDLE, MIXED or ALLOC (HealthCheckNodeState). CYCLE spreads the runs over the interval. START_ONLY and REBOOT_ONLY, each on its own, run it only when noded starts or only after a reboot."`
	Timeout  uint32            `wire:"3" toml:"programs.health_check_timeout" type:"seconds" default:"60s" min:"1s" doc:"Maximum run time of health_check (HealthCheckTimeout). A program that exceeds it is killed and raises a probe-hang condition."`
}

// HealthCheckStates is a set of the values of HealthCheckNodeState.
type HealthCheckStates uint8

// Values of HealthCheckNodeState, in the order in which Slurm displays them. They are persisted.
const (
	HealthCheckCycle HealthCheckStates = 1 << iota
	HealthCheckIdle
	HealthCheckAlloc
	HealthCheckMixed
	HealthCheckNondrainedIdle
	HealthCheckRebootOnly
	HealthCheckStartOnly

	HealthCheckAny = HealthCheckIdle | HealthCheckAlloc | HealthCheckMixed | HealthCheckNondrainedIdle
)

// HealthCheckStateNames returns the names of the values. Entry i names the value 1<<i.
func HealthCheckStateNames() []string {
	return []string{"CYCLE", "IDLE", "ALLOC", "MIXED", "NONDRAINED_IDLE", "REBOOT_ONLY", "START_ONLY"}
}

// Names returns the names that scontrol show config lists for the set.
func (s HealthCheckStates) Names() []string {
	switch s {
	case 0, HealthCheckAny:
		return []string{"ANY"}
	case HealthCheckCycle | HealthCheckAny:
		return []string{"CYCLE", "ANY"}
	}
	var names []string
	for i, name := range HealthCheckStateNames() {
		if s&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	return names
}

// IsPeriodic reports whether the program runs every Interval.
func (h *HealthCheck) IsPeriodic() bool {
	return h.Program != "" && h.Interval > 0 && h.States&HealthCheckAny != 0
}

// RunsAtStart reports whether the program runs when a node daemon starts. rebooted is whether the
// node has rebooted since the previous daemon registered.
func (h *HealthCheck) RunsAtStart(rebooted bool) bool {
	switch h.States {
	case HealthCheckStartOnly:
		return h.Program != ""
	case HealthCheckRebootOnly:
		return h.Program != "" && rebooted
	}
	return h.IsPeriodic()
}
