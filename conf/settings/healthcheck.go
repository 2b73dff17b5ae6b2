package settings

// HealthCheck configures the site's HealthCheckProgram (slurm.conf(5)).
type HealthCheck struct {
	Program  string            `wire:"1"`
	Interval uint32            `wire:"2"` // seconds between runs; 0 disables periodic runs
	Timeout  uint32            `wire:"3"` // seconds allowed for one run
	States   HealthCheckStates `wire:"4"`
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
